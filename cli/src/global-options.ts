/** The options before the command: they select the daemon. */
export interface GlobalOptions {
  host?: string;
  context?: string;
  environment?: string;
  preview?: string;
  tls?: boolean;
  tlsverify?: boolean;
  tlscacert?: string;
  tlscert?: string;
  tlskey?: string;
}
