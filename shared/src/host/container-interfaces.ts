const CONTAINER_INTERFACE =
  /^(docker(\d+|_gwbridge)|br-[0-9a-f]{12}|creel(\d+|_gwbridge)|cr-\w+|(cni-)?podman\d+|(cni|virbr|lxcbr|lxdbr|incusbr|kube-ipvs)\d+|flannel\.\d+)$/;

/** Whether an interface name belongs to a local container or virtual machine network. */
export function isContainerInterface(name: string): boolean {
  return CONTAINER_INTERFACE.test(name);
}
