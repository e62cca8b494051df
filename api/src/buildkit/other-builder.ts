/** What refusals of build features recommend. */
export const OTHER_BUILDER = "use a BuildKit in a container: docker buildx create --use";
