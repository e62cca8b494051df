/** A template is invalid, or does not match its data. */
export class TemplateError extends Error {
  /** The message without text from the template, which may be secret. */
  readonly withoutQuotes: string;

  constructor(message: string, withoutQuotes = message) {
    super(message);
    this.withoutQuotes = withoutQuotes;
  }
}

/** The syntax error for an unexpected token. */
export function unexpected(quote: string, place: string): TemplateError {
  return new TemplateError(`unexpected ${quote} in ${place}`, `unexpected text in ${place}`);
}
