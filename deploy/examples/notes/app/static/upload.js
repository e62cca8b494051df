document.querySelector("form").addEventListener("submit", async (event) => {
  event.preventDefault();
  const response = await fetch("/upload", { method: "POST", body: new FormData(event.target) });
  document.querySelector("output").value = response.ok ? `Saved as note ${(await response.json()).id}` : "The upload failed";
});
