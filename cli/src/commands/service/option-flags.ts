import { byOption, type OptionFields, type ServiceOption } from "@creel/shared/api/service-options";
import { Option } from "commander";
import { parseDevice } from "../../options/security.ts";
import { collect, parseSize } from "../../options/values.ts";

/** The flag of a service's option. */
export function flagOf({ type, flag: [name, argument, help] }: ServiceOption): Option {
  const flag = new Option(`--${name} ${argument}`.trim(), help);
  // commander would take `--no-x` for the opposite of an `--x` that is on by default
  flag.negate = false;
  return type === "bytes" ? flag.argParser(parseSize) : type === "devices" ? flag.argParser(collect) : flag;
}

/** The values of these flags in the API's format. */
export function fromFlags(given: object): OptionFields {
  return byOption((option) => {
    const value = Reflect.get(given, flagOf(option).attributeName());
    return [option.name, option.type === "devices" ? value?.map(parseDevice) : value];
  });
}
