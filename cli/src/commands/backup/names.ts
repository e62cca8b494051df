/** Normalizes a volume name or directory path by removing the trailing slash that shell completion adds. */
export const dataName = (text: string): string =>
  text.length > 1 && text.endsWith("/") ? text.slice(0, -1) : text;

/** The variadic form of {@link dataName}. */
export const dataNames = (text: string, before: string[] = []): string[] => [...before, dataName(text)];
