/** The page's files by their paths; build.ts writes them to dist/files.js. */
export const files: Record<string, { type: string; text: string }>;
