/** A response with the contract's fields `T`, and with others that only Docker's clients read. */
export type AtLeast<T> = T & Record<string, unknown>;
