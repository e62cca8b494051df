import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import { parseSmtpUrl } from "@creel/shared/smtp-url";
import { SMTPServer, type SMTPServerOptions } from "smtp-server";
import { shouldGiveUp } from "../../src/features/operations/alerts/delivery.ts";
import { greetingName, sendEmail } from "../../src/features/operations/alerts/email.ts";
import { webhookRequest } from "../../src/features/operations/alerts/formats.ts";

const PASSWORD = "s3cret/#?%@";
const LOGIN = `creel@example.test:${encodeURIComponent(PASSWORD)}@`;

function selfSigned(address: string): { key: string; cert: string } {
  const args = `req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=${address} -addext subjectAltName=IP:${address}`;
  const pem = execFileSync("openssl", args.split(" "), { encoding: "utf8", stdio: "pipe" });
  return { key: pem, cert: pem.slice(pem.indexOf("-----BEGIN CERTIFICATE")) };
}

describe("email alerts", () => {
  const roots = getCACertificates();
  const [trusted, untrusted, otherHost] = [
    selfSigned("127.0.0.1"),
    selfSigned("127.0.0.1"),
    selfSigned("127.0.0.2"),
  ];
  let logins: [password: unknown, isEncrypted: boolean][];
  let mails: { to: string[]; data: string }[];

  before(() => setDefaultCACertificates([trusted.cert, otherHost.cert]));
  after(() => setDefaultCACertificates(roots));

  async function send(
    options: SMTPServerOptions,
    { login = LOGIN, Title = "web is down", signal = new AbortController().signal } = {},
  ) {
    [logins, mails] = [[], []];
    const server = new SMTPServer({
      ...trusted,
      disableReverseLookup: true,
      allowInsecureAuth: true,
      closeTimeout: 100,
      onAuth(auth, { secure }, done) {
        logins.push(["password" in auth && auth.password, secure]);
        done(null, { user: "creel" });
      },
      async onData(stream, { envelope }, done) {
        mails.push({ to: envelope.rcptTo.map(({ address }) => address), data: await text(stream) });
        done();
      },
      ...options,
    }).on("error", () => {});
    await once(server.listen(0, "127.0.0.1"), "listening");
    const { port } = server.server.address() as AddressInfo;
    const url = `${options.secure ? "smtps" : "smtp"}://${login}127.0.0.1:${port}?from=c@example.test&to=a+x@example.test,b@example.test`;
    const message = { ID: "id1", Cluster: "", Time: "", Title, Text: `${Title}\n  exit 137`, Alerts: [] };
    const request = webhookRequest(AlertReceiver.fromPartial({ url, format: "email" }), message);
    return await sendEmail(request, signal).finally(() => server.close());
  }

  for (const [mode, secure] of [
    ["STARTTLS", false],
    ["implicit TLS", true],
  ] as const) {
    it(`logs in and delivers with ${mode}`, async () => {
      assert.equal(await send({ secure }), undefined);
      assert.deepEqual(logins, [[PASSWORD, true]]);
      assert.deepEqual(mails[0]!.to, ["a+x@example.test", "b@example.test"]);
      assert.match(mails[0]!.data, /^Subject: web is down\r\n.*exit 137/ms);
    });

    it(`rejects an untrusted certificate, and another host's, with ${mode}`, async () => {
      for (const certificate of [untrusted, otherHost]) {
        assert.match((await send({ secure, ...certificate }))?.message ?? "", /certificate/);
        assert.deepEqual([logins, mails], [[], []]);
      }
    });
  }

  it("uses a server without TLS only if there is no password", async () => {
    const plain = { disabledCommands: ["STARTTLS"], authOptional: true };
    assert.match((await send(plain))?.message ?? "", /refused STARTTLS/);
    assert.deepEqual([logins, mails], [[], []]);
    assert.equal(await send(plain, { login: "" }), undefined);
    assert.equal(mails.length, 1);
  });

  it("prevents injection of headers, recipients and commands", async () => {
    await send({}, { Title: "é\r\nBcc: e@example.test\nX-Added: 1\r\n\r\n.\r\nQUIT" });
    assert.deepEqual(
      mails.map(({ to }) => to.length),
      [2],
    );
    const [headers] = mails[0]!.data.split("\r\n\r\n");
    assert.doesNotMatch(headers, /^(Bcc|X-Added)|é/im);
    assert.match(headers, /^Content-Type: text\/plain/m);
    assert.match(mails[0]!.data, /exit 137/);
  });

  it("hides a password that the server echoes", async () => {
    const failure = await send({ onAuth: (_auth, _session, done) => done(new Error(`bad ${PASSWORD}`)) });
    assert.deepEqual(failure, { message: "the server rejected the login (535)", isPermanent: true });
  });

  it("greets with a fully qualified host name", async () => {
    let name = "";
    await send({
      onMailFrom(_from, { hostNameAppearsAs }, done) {
        name = hostNameAppearsAs;
        done();
      },
    });
    assert.match(name, /^[\w-]+(\.[\w-]+)+$/);
    assert.deepEqual(
      ["node1", "node1.localdomain", "a.example.org"].map((host) => greetingName(host, "c@example.test")),
      ["node1.example.test", "node1.example.test", "a.example.org"],
    );
  });

  it("reports the server's reason for a rejection, unless it has the password", async () => {
    const reject = async (reason: string) =>
      (await send({ onMailFrom: (_from, _session, done) => done(new Error(reason)) }))?.message;
    assert.equal(
      await reject("domain not verified"),
      "the server rejected the sender (550 domain not verified)",
    );
    for (const echo of [PASSWORD, btoa(PASSWORD)])
      assert.equal(await reject(`bad ${echo}`), "the server rejected the sender (550)");
  });

  it("retries after a temporary error, but not if some recipients have the message", async () => {
    const busy = Object.assign(new Error("later"), { responseCode: 451 });
    const deferred = await send({ onRcptTo: (_to, _session, done) => done(busy) });
    assert.ok(deferred && !shouldGiveUp(100, deferred));
    const partial = await send({
      onRcptTo: ({ address }, _, done) => done(address.startsWith("b") ? new Error("unknown") : undefined),
    });
    assert.ok(partial && shouldGiveUp(1, partial));
    assert.match(partial.message, /recipient b@example.test \(550 unknown\)$/);
  });

  for (const hook of ["onConnect", "onAuth"])
    it(`stops waiting for a server that hangs in ${hook}`, async () => {
      const stop = new AbortController();
      assert.ok(await send({ [hook]: () => stop.abort() }, { signal: stop.signal }));
    });

  it("rejects invalid URLs without quoting them", () => {
    const queries = ["", "?to=a", "?to=a@b%0d%0aBcc:c@d", "?to=a@b&from=a@b%0a", "?to=a@b&requireTLS=false"];
    const urls = [
      ...queries.map((query) => `smtp://u@b:s3cret@host${query}`),
      ...["/", "?", "#", "%"].map((sign) => `smtp://u@b:12${sign}s3cret@host?to=a@b`),
    ];
    for (const url of urls)
      assert.throws(() => parseSmtpUrl(url), { message: /^an email URL(?!.*s3cret)/ }, url);
  });
});
