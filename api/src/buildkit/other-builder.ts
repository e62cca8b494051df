/** The workaround that errors about unsupported build features suggest. */
export const OTHER_BUILDER = "use a BuildKit in a container: docker buildx create --use";
