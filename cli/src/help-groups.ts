import { type Command, Help } from "commander";

/** The sections of `creel --help`, with their commands in order. */
const SECTIONS = {
  "Everyday commands:": "init up status logs exec restart scale env why dashboard down service compose",
  "Application commands:": "stack job route preview secret config network port-forward plan",
  "Data commands:": "backup volume failover operation",
  "Cluster commands:": "cluster node swarm user plugin system lab",
  "Monitoring and troubleshooting commands:": "top alert events audit doctor inspect info",
  "Client commands:": "context login logout completion version help",
  "Image commands:": "build images pull push tag rmi history search save load import image builder",
  "Single container commands:":
    "run ps create start stop kill rm attach cp stats port diff pause unpause rename update wait commit export container",
};

/** Groups the program's commands by task, and lists them before the global options. */
export function groupHelp(program: Command): void {
  const order = Object.values(SECTIONS).flatMap((names) => names.split(" "));
  // commander lists sections and commands in the order of this array
  (program.commands as Command[]).sort((a, b) => order.indexOf(a.name()) - order.indexOf(b.name()));
  for (const [heading, names] of Object.entries(SECTIONS)) {
    const members = names.split(" ");
    for (const command of program.commands) if (members.includes(command.name())) command.helpGroup(heading);
  }
  program.configureHelp({
    subcommandTerm: (command) => command.name(),
    formatHelp(command, helper) {
      // Formatted separately, so that long flags do not make the summaries wrap.
      const without = (part: keyof Help): string =>
        Help.prototype.formatHelp.call(
          helper,
          command,
          Object.assign(Object.create(helper), { [part]: () => [] }),
        );
      const options = without("visibleCommands");
      return `${without("visibleOptions")}\n${options.slice(options.indexOf("Options:"))}`;
    },
  });
}
