import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { type Cli, cliFor, type Result } from "../clients/cli.ts";
import { takeOffline } from "../lab/offline.ts";
import { busyboxImage } from "./images.ts";

const APPLETS = ["chmod", "cp", "cut", "find", "ln", "mv", "readlink", "sort", "tar", "wc", "xargs"];

/** Builds images with the docker client, from one context with files of all kinds. */
export class TestBuilds {
  readonly cli: Cli;
  readonly context: string;
  readonly #dockerfiles: string;
  #count = 0;

  private constructor(cli: Cli, dir: string) {
    this.cli = cli;
    this.context = join(dir, "context");
    this.#dockerfiles = join(this.context, "dockerfiles");
    mkdirSync(this.#dockerfiles, { recursive: true });
  }

  /**
   * Uses a lab's first host, and loads the image `busybox` there. `client` is the client's environment: by default it sends an
   * archive, without BuildKit.
   */
  static async create(lab: Lab, client: NodeJS.ProcessEnv = { DOCKER_BUILDKIT: "0" }): Promise<TestBuilds> {
    takeOffline(lab);
    const cli = cliFor("docker", lab.socket("node1"), client);
    const links = APPLETS.map((name) => ({ path: `bin/${name}`, link: "busybox" }));
    await lab.rest("node1").post("/images/load", await busyboxImage("busybox:latest", links));
    const builds = new TestBuilds(cli, mkdtempSync(join(lab.dir, "build-")));
    builds.write("a.txt", "a\n");
    builds.write("b.md", "b\n");
    builds.write("dir/c.txt", "c\n");
    builds.write("dir/sub/d.txt", "d\n");
    builds.write("run.sh", "#!/bin/sh\necho ran\n");
    chmodSync(join(builds.context, "run.sh"), 0o755);
    symlinkSync("a.txt", join(builds.context, "link"));
    symlinkSync("c.txt", join(builds.context, "dir/inner"));
    execFileSync("tar", ["-czf", "packed.tar.gz", "dir"], { cwd: builds.context });
    return builds;
  }

  /** Serves the context by HTTP on port 8099 of the host, and a git repository: `git://127.0.0.1/project`. */
  serve(lab: Lab): void {
    const project = join(lab.dir, "git/project");
    mkdirSync(join(project, "docs"), { recursive: true });
    writeFileSync(join(project, "docs/page"), "text\n");
    writeFileSync(join(project, "Dockerfile"), "FROM busybox\nCOPY docs /docs\n");
    const user = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
    for (const args of [
      ["init", "-q", "-b", "main"],
      ["add", "."],
      ["commit", "-q", "-m", "first"],
    ])
      execFileSync("git", [...user, ...args], { cwd: project });
    for (const command of [
      `busybox httpd -p 127.0.0.1:8099 -h ${this.context}`,
      `git daemon --export-all --listen=127.0.0.1 --base-path=${join(lab.dir, "git")} --detach`,
    ]) {
      const { code, stderr } = lab.exec("node1", ["sh", "-c", command]);
      if (code !== 0) throw new Error(`${command}: ${stderr}`);
    }
  }

  /** Writes a file of the context. */
  write(path: string, content: string): void {
    const file = join(this.context, path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, content);
  }

  /**
   * Builds a Dockerfile, which begins with `FROM busybox` if it has no FROM. `args` are flags of `docker build`, in which
   * CONTEXT stands for the context's path.
   */
  async run(lines: string[], args: string[] = []): Promise<Result & { image: string }> {
    const file = join(this.#dockerfiles, `Dockerfile.${this.#count++}`);
    const hasBase = lines.some((line) => /^FROM /i.test(line));
    writeFileSync(file, [...(hasBase ? [] : ["FROM busybox"]), ...lines, ""].join("\n"));
    const flags = args.map((arg) => arg.replace("CONTEXT", this.context));
    const command = ["build", "-f", file, "--iidfile", `${file}.id`, ...flags, this.context];
    const result = await this.cli.run(command, { timeout: 120_000 });
    return { ...result, image: result.code === 0 ? readFileSync(`${file}.id`, "utf8") : "" };
  }

  /** Like {@link run}, for a build that has to succeed. Returns the image's id and the output. */
  async ok(lines: string[], args: string[] = []): Promise<{ image: string; stdout: string }> {
    const { code, image, stdout, stderr } = await this.run(lines, args);
    if (code !== 0) throw new Error(`${lines.join("\n")}\n${stdout}${stderr}`);
    return { image, stdout };
  }

  /** What a shell script prints in a container of an image. */
  prints(image: string, script: string): Promise<string> {
    return this.cli.ok("run", "--rm", "--entrypoint", "sh", image, "-c", script);
  }
}
