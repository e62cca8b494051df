import type { Row } from "./row.ts";

/** RUN with its flags. */
export const COMMANDS: Row[] = [
  {
    title: "RUN in shell form",
    lines: ["RUN echo $((1 + 1)) >/x && \\", "  # a comment", "  echo b >>/x"],
    prints: ["cat /x", "2\nb"],
  },
  { title: "RUN in exec form", lines: ['RUN ["/bin/touch", "/x $Y"]'], prints: ["ls -d /x*", "/x $Y"] },
  { title: "RUN of a here-document", lines: ["RUN <<E", "A=1", "echo $A >/x", "E"], prints: ["cat /x", "1"] },
  {
    title: "RUN of a script",
    lines: ["RUN <<E", "#!/bin/cat", "text", "E", "RUN test ! -e /dev/pipes"],
    prints: ["echo ok", "ok"],
  },
  {
    title: "RUN with a here-document as input",
    lines: ["RUN cat <<E >/x", "a $((2 * 2))", "E"],
    prints: ["cat /x", "a 4"],
  },
  {
    title: "SHELL",
    lines: ['SHELL ["/bin/sh", "-ec"]', "RUN false; true"],
    fails: /returned a non-zero code: 1/,
  },
  {
    title: "RUN sees USER, WORKDIR, ENV and ARG",
    lines: [
      "ARG A=1",
      "ENV E=2",
      "USER app:more",
      "WORKDIR /tmp",
      'RUN echo "$A $E $(id -un):$(id -gn) $(pwd)" >/tmp/x',
    ],
    prints: ["cat /tmp/x; echo A=$A", "1 2 app:more /tmp\nA="],
  },
  {
    title: "the exit status of RUN",
    lines: ["RUN exit 7"],
    fails: /The command '\/bin\/sh -c exit 7' returned a non-zero code: 7/,
  },
  { title: "a command that does not exist", lines: ['RUN ["/missing"]'], fails: /\/missing/ },
  {
    title: "RUN --network=none",
    lines: ["RUN --network=none ls /sys/class/net >/x"],
    prints: ["cat /x", "lo"],
  },
  {
    title: "RUN --mount=type=bind, whose changes are not kept",
    lines: [
      "RUN --mount=target=/m cat /m/a.txt >/x",
      "RUN --mount=target=/m,rw rm /m/a.txt",
      "RUN --mount=target=/m test -e /m/a.txt",
    ],
    prints: ["cat /x; ls -d /m 2>&1; true", "a\nls: /m: No such file or directory"],
  },
  {
    title: "RUN --mount=type=bind is read-only",
    lines: ["RUN --mount=target=/m touch /m/x"],
    fails: /[Rr]ead-only file system/,
  },
  {
    title: "RUN --mount=from of a stage",
    lines: [
      "FROM busybox AS s",
      "RUN mkdir /s && echo 1 >/s/f",
      "FROM busybox",
      "RUN --mount=from=s,source=/s,target=/m cp /m/f /x",
    ],
    prints: ["cat /x", "1"],
  },
  {
    title: "RUN --mount=type=cache keeps files between steps",
    lines: [
      "RUN --mount=type=cache,target=/c,id=e2e echo 1 >/c/f",
      "RUN --mount=type=cache,target=/d,id=e2e,sharing=locked cp /d/f /x",
    ],
    prints: ["cat /x; ls /c /d 2>/dev/null; true", "1"],
  },
  {
    title: "RUN --mount=type=cache with owner and mode",
    lines: [
      "USER app",
      "RUN --mount=type=cache,target=/c,id=own,uid=1000,gid=1000,mode=0700 touch /c/f && stat -c '%u:%g %a' /c >/tmp/x",
    ],
    prints: ["cat /tmp/x", "1000:1000 700"],
  },
  {
    title: "RUN --mount=type=cache follows its owner",
    lines: [
      "RUN --mount=type=cache,target=/c,id=changed touch /c/f",
      "USER app",
      "RUN --mount=type=cache,target=/c,id=changed,uid=1000 touch /c/f && stat -c %u /c >/tmp/x",
    ],
    prints: ["cat /tmp/x", "1000"],
  },
  {
    title: "RUN --mount=type=tmpfs",
    lines: [
      "RUN --mount=type=tmpfs,target=/t,size=1m grep ' /t ' /proc/mounts | cut -d' ' -f1 >/x && touch /t/f",
    ],
    prints: ["cat /x; ls /t 2>/dev/null; true", "tmpfs"],
  },
  {
    title: "an optional secret that the client has not",
    lines: ["RUN --mount=type=secret,id=s test ! -e /run/secrets/s"],
    prints: ["ls /run 2>/dev/null; echo ok", "ok"],
  },
  {
    title: "a required secret that the client has not",
    lines: ["RUN --mount=type=secret,id=s,required true"],
    fails: /secret/,
  },
  { title: "RUN --security=insecure", lines: ["RUN --security=insecure true"], fails: /not allowed/ },
  {
    title: "--add-host and a fixed host name",
    lines: ["RUN hostname >/x; grep -c 10.1.2.3 /etc/hosts >>/x"],
    args: ["--add-host", "there:10.1.2.3"],
    prints: ["cat /x; grep -c 10.1.2.3 /etc/hosts; true", "buildkitsandbox\n1\n0"],
  },
  {
    title: "limits",
    lines: ["RUN ulimit -n >/x"],
    args: ["--ulimit", "nofile=123:456", "--memory", "64m"],
    prints: ["cat /x", "123"],
  },
  {
    title: "proxies reach RUN, but not the image",
    lines: ["RUN echo $HTTP_PROXY $no_proxy >/x"],
    args: ["--build-arg", "HTTP_PROXY=http://p:1", "--build-arg", "no_proxy=a"],
    prints: ["cat /x; echo $HTTP_PROXY", "http://p:1 a"],
  },
];
