/** The most CPU time, in milliseconds, for which the event loop was blocked during `work`. */
export async function longestHold(work: () => Promise<unknown>): Promise<number> {
  let [last, longest] = [process.threadCpuUsage(), 0];
  const sample = () => {
    const { user, system } = process.threadCpuUsage(last);
    [last, longest] = [process.threadCpuUsage(), Math.max(longest, (user + system) / 1000)];
  };
  const timer = setInterval(sample, 1);
  await work().finally(() => clearInterval(timer));
  sample();
  return longest;
}
