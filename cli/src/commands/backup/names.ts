/** The name of a volume or folder as the managers know it. Shells complete a folder with a slash. */
export const dataName = (text: string): string =>
  text.length > 1 && text.endsWith("/") ? text.slice(0, -1) : text;

/** Collects several of them. */
export const dataNames = (text: string, before: string[] = []): string[] => [...before, dataName(text)];
