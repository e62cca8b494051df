// Preloaded into Chromium, which aborts its requests with ERR_NETWORK_CHANGED whenever any lab adds an address to this machine.
// It has no option against that, but assumes a working network if it cannot subscribe to such changes.

#include <errno.h>
#include <linux/netlink.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int socket(int domain, int type, int protocol) {
  if (domain != AF_NETLINK || protocol != NETLINK_ROUTE) return syscall(SYS_socket, domain, type, protocol);
  errno = EAFNOSUPPORT;
  return -1;
}
