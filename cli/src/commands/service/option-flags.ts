import { byOption, type OptionFields, type ServiceOption } from "@creel/shared/api/service-options";
import { Option } from "commander";
import { parseDevice } from "../../options/security.ts";
import { collect, parseSize } from "../../options/values.ts";

/** Builds the command-line flag for an entry of the service option table. */
export function flagOf({ type, flag: [name, argument, help] }: ServiceOption): Option {
  const flag = new Option(`--${name} ${argument}`.trim(), help);
  // Otherwise commander treats `--no-x` as negating an `--x` that defaults to true.
  flag.negate = false;
  if (type === "bytes") return flag.argParser(parseSize);
  return type === "devices" ? flag.argParser(collect) : flag;
}

/** The values of these flags in the API's format. */
export function fromFlags(given: object): OptionFields {
  return byOption((option) => {
    const value = Reflect.get(given, flagOf(option).attributeName());
    return [option.name, option.type === "devices" ? value?.map(parseDevice) : value];
  });
}
