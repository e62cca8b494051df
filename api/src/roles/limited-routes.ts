import type { FeatureApis } from "@creel/manager";
import { hostName } from "@creel/shared/policy";
import type { Scope } from "./scope.ts";
import { withoutCommands } from "./task-errors.ts";

/**
 * A viewer sees the requests and causes of all routes, a deployer only those of hosts that belong entirely to
 * their stacks.
 */
export function limitedRoutes(routes: FeatureApis["sites"], scope: Scope): FeatureApis["sites"] {
  async function checkOwns(host: string): Promise<void> {
    if (scope.user.role === "viewer") return;
    const own = (await routes.list(false)).filter(({ Host }) => Host === hostName(host));
    if (own.length === 0) throw scope.refuse("read the requests of all hosts: name one of a route");
    for (const { ServiceID } of own)
      scope.checkOwns("look into the service", scope.view.service(ServiceID)?.spec);
  }
  return {
    list: (check) => routes.list(check),
    exposure: () => routes.exposure(),
    proxies: () => routes.proxies(),
    checkDnsProvider: (provider) => routes.checkDnsProvider(provider),
    async why(host) {
      const explained = await routes.why(host);
      await checkOwns(explained.id);
      return withoutCommands(scope, explained);
    },
    async log(host, lines) {
      await checkOwns(host);
      return await routes.log(host, lines);
    },
  };
}
