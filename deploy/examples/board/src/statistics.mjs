export async function statistics() {
  const cards = await (await fetch("/api/cards")).json();
  return `${cards.length} cards, counted by release ${import.meta.env.VITE_RELEASE}`;
}
