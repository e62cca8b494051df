package main

import (
	"cmp"
	"fmt"
	"log"
	"net/netip"
	"sync"

	"github.com/docker/go-plugins-helpers/ipam"
)

// Gives the addresses of a /24 from the top down, which no built-in driver does. A pool's id is its subnet.
type addresses struct{ used *sync.Map }

func newIpam() addresses { return addresses{&sync.Map{}} }

func (a addresses) GetCapabilities() (*ipam.CapabilitiesResponse, error) {
	return &ipam.CapabilitiesResponse{}, nil
}

func (a addresses) GetDefaultAddressSpaces() (*ipam.AddressSpacesResponse, error) {
	return &ipam.AddressSpacesResponse{LocalDefaultAddressSpace: "here", GlobalDefaultAddressSpace: "everywhere"}, nil
}

func (a addresses) RequestPool(r *ipam.RequestPoolRequest) (*ipam.RequestPoolResponse, error) {
	pool := cmp.Or(r.Pool, "10.77.0.0/24")
	log.Println("request-pool", pool, r.AddressSpace)
	return &ipam.RequestPoolResponse{PoolID: pool, Pool: pool}, nil
}

func (a addresses) ReleasePool(r *ipam.ReleasePoolRequest) error {
	log.Println("release-pool", r.PoolID)
	return nil
}

func (a addresses) RequestAddress(r *ipam.RequestAddressRequest) (*ipam.RequestAddressResponse, error) {
	octets := netip.MustParsePrefix(r.PoolID).Addr().As4()
	for octets[3] = 254; octets[3] > 0; octets[3]-- {
		address := cmp.Or(r.Address, netip.AddrFrom4(octets).String())
		if _, isUsed := a.used.LoadOrStore(address, true); !isUsed {
			log.Println("request-address", address)
			return &ipam.RequestAddressResponse{Address: address + "/24"}, nil
		}
	}
	return nil, fmt.Errorf("no free address %s", r.Address)
}

func (a addresses) ReleaseAddress(r *ipam.ReleaseAddressRequest) error {
	log.Println("release-address", r.Address)
	a.used.Delete(r.Address)
	return nil
}
