// Plugins for tests, on Docker's own helpers. The first argument is the kind, the second the name of the socket.
// Each call that changes something is a line of the standard output.
package main

import (
	"log"
	"os"

	"github.com/docker/go-plugins-helpers/authorization"
	"github.com/docker/go-plugins-helpers/ipam"
	"github.com/docker/go-plugins-helpers/network"
	"github.com/docker/go-plugins-helpers/secrets"
	"github.com/docker/go-plugins-helpers/volume"
)

type server interface {
	ServeUnix(name string, group int) error
}

var kinds = map[string]func() server{
	"authz":   func() server { return authorization.NewHandler(policy{}) },
	"ipam":    func() server { return ipam.NewHandler(newIpam()) },
	"log":     func() server { return newLogHandler() },
	"network": func() server { return network.NewHandler(newNetworks()) },
	"secret":  func() server { return secrets.NewHandler(vault{}) },
	"volume":  func() server { return volume.NewHandler(newVolumes()) },
}

func main() {
	log.SetOutput(os.Stdout)
	log.SetFlags(0)
	if len(os.Args) != 3 || kinds[os.Args[1]] == nil {
		log.Fatal("usage: plugin KIND NAME")
	}
	log.Fatal(kinds[os.Args[1]]().ServeUnix(os.Args[2], 0))
}
