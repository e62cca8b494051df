package main

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"
	"sync"

	"github.com/docker/go-plugins-helpers/network"
)

// A network is a bridge with its gateway's address. With the option "gateway=none", containers are not told of that.
type networks struct {
	network.Driver
	gateways *sync.Map
}

func newNetworks() networks { return networks{gateways: &sync.Map{}} }

func ip(commands ...string) error {
	for _, command := range commands {
		if output, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s: %s", command, output)
		}
	}
	return nil
}

func (n networks) GetCapabilities() (*network.CapabilitiesResponse, error) {
	return &network.CapabilitiesResponse{Scope: os.Getenv("SCOPE")}, nil
}

func (n networks) CreateNetwork(r *network.CreateNetworkRequest) error {
	bridge, gateway := "tb"+r.NetworkID[:8], r.IPv4Data[0].Gateway
	log.Println("create-network", r.IPv4Data[0].Pool, gateway)
	if options, _ := r.Options["com.docker.network.generic"].(map[string]any); options["gateway"] != "none" {
		n.gateways.Store(r.NetworkID, strings.Split(gateway, "/")[0])
	}
	return ip("link add "+bridge+" up type bridge", "address add "+gateway+" dev "+bridge)
}

func (n networks) DeleteNetwork(r *network.DeleteNetworkRequest) error {
	log.Println("delete-network")
	return ip("link delete tb" + r.NetworkID[:8])
}

func (n networks) CreateEndpoint(r *network.CreateEndpointRequest) (*network.CreateEndpointResponse, error) {
	log.Println("create-endpoint", r.EndpointID, r.Interface.Address)
	id := r.EndpointID[:8]
	return &network.CreateEndpointResponse{}, ip("link add to"+id+" type veth peer name ti"+id, "link set to"+id+" up master tb"+r.NetworkID[:8])
}

func (n networks) DeleteEndpoint(r *network.DeleteEndpointRequest) error {
	// By the end that the container had, which must be back.
	err := ip("link delete ti" + r.EndpointID[:8])
	log.Println("delete-endpoint", r.EndpointID, err)
	return err
}

func (n networks) EndpointInfo(*network.InfoRequest) (*network.InfoResponse, error) {
	return &network.InfoResponse{}, nil
}

func (n networks) Join(r *network.JoinRequest) (*network.JoinResponse, error) {
	log.Println("join", r.EndpointID)
	stored, _ := n.gateways.Load(r.NetworkID)
	gateway, _ := stored.(string)
	return &network.JoinResponse{
		InterfaceName: network.InterfaceName{SrcName: "ti" + r.EndpointID[:8], DstPrefix: "eth"},
		Gateway:       gateway,
		StaticRoutes:  []*network.StaticRoute{{Destination: "198.51.100.0/24", RouteType: 1}},
	}, nil
}

func (n networks) Leave(r *network.LeaveRequest) error {
	log.Println("leave", r.EndpointID)
	return nil
}

func (n networks) ProgramExternalConnectivity(r *network.ProgramExternalConnectivityRequest) error {
	log.Println("program", r.EndpointID, r.Options["com.docker.network.portmap"])
	return nil
}

func (n networks) RevokeExternalConnectivity(r *network.RevokeExternalConnectivityRequest) error {
	log.Println("revoke", r.EndpointID)
	return nil
}
