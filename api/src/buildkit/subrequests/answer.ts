/** The result of a Dockerfile subrequest: as JSON, and as text for clients that cannot render the JSON. */
export interface SubrequestResult {
  json: unknown;
  text: string;
  /** The client's exit status. */
  status?: number;
}
