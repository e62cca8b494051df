const CONTAINER_INTERFACE =
  /^(docker(\d+|_gwbridge)|br-[0-9a-f]{12}|creel(\d+|_gwbridge)|cr-\w+|(cni-)?podman\d+|(cni|virbr|lxcbr|lxdbr|incusbr|kube-ipvs)\d+|flannel\.\d+)$/;

/** Whether a network interface, by its name, leads only to the machine's own containers or virtual machines. */
export function isContainerInterface(name: string): boolean {
  return CONTAINER_INTERFACE.test(name);
}
