# The AppArmor profile of containers that name none. It has no includes, which differ between distributions.
profile creel-default flags=(attach_disconnected, mediate_deleted) {
  # Capabilities, seccomp and namespaces restrict these.
  capability,
  file,
  network,
  unix,
  umount,

  # The kernel's crypto API. seccomp cannot see the address family in the socketcall of 32-bit programs.
  deny network alg,

  # Also with CAP_SYS_ADMIN.
  deny mount,

  # The host may signal and inspect a container. A container may do so only to containers, also with the host's PID namespace.
  signal (receive),
  ptrace (readby, tracedby),
  signal (send) peer=creel-default,
  ptrace (read, trace) peer=creel-default,
  # Some kernels stack the runtime's label on the container's.
  signal (send) peer="creel-default//&*",
  ptrace (read, trace) peer="creel-default//&*",

  # In /proc, only the files of processes and the limits of shared memory can be written.
  deny /proc/* w,
  deny /proc/{[^0-9s],s[^y]}*/** w,
  deny /proc/sys/[^k]** w,
  deny /proc/sys/kernel/{[^s],s[^h]}** w,
  deny /proc/{kcore,sysrq-trigger} rwlkx,

  # In /sys, only cgroups can be written.
  deny /sys/{[^f],f[^s]}*/** wlkx,
  deny /sys/fs/{[^c],c[^g]}*/** wlkx,
  deny /sys/{firmware,kernel/security,devices/virtual/powercap}/** rwlkx,
}
