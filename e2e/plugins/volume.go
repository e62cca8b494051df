package main

import (
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/docker/go-plugins-helpers/volume"
)

// Volumes are directories below $ROOT, of the scope $SCOPE. The name of a volume selects a fault of its mount.
type volumes struct{ root string }

func newVolumes() volumes { return volumes{os.Getenv("ROOT")} }

func (v volumes) path(name string) string { return filepath.Join(v.root, name) }

func (v volumes) Create(r *volume.CreateRequest) error {
	log.Println("create", r.Name, r.Options)
	return os.Mkdir(v.path(r.Name), 0o755)
}

func (v volumes) List() (*volume.ListResponse, error) {
	entries, err := os.ReadDir(v.root)
	var all []*volume.Volume
	for _, entry := range entries {
		all = append(all, &volume.Volume{Name: entry.Name()})
	}
	return &volume.ListResponse{Volumes: all}, err
}

func (v volumes) Get(r *volume.GetRequest) (*volume.GetResponse, error) {
	_, err := os.Stat(v.path(r.Name))
	status := map[string]any{"kept": "by the plugin"}
	return &volume.GetResponse{Volume: &volume.Volume{Name: r.Name, Mountpoint: v.path(r.Name), Status: status}}, err
}

func (v volumes) Remove(r *volume.RemoveRequest) error {
	log.Println("remove", r.Name)
	return os.RemoveAll(v.path(r.Name))
}

func (v volumes) Path(r *volume.PathRequest) (*volume.PathResponse, error) {
	return &volume.PathResponse{Mountpoint: v.path(r.Name)}, nil
}

func (v volumes) Mount(r *volume.MountRequest) (*volume.MountResponse, error) {
	path := v.path(r.Name)
	switch {
	case strings.HasPrefix(r.Name, "slow"):
		time.Sleep(9 * time.Second)
	case strings.HasPrefix(r.Name, "outside"):
		path = "/etc"
	case strings.HasPrefix(r.Name, "dots"):
		path += "/../../../../../../../../../../etc"
	case strings.HasPrefix(r.Name, "link"):
		path += "/link"
		_ = os.Symlink("/etc", path)
	}
	log.Println("mount", r.Name, r.ID)
	return &volume.MountResponse{Mountpoint: path}, nil
}

func (v volumes) Unmount(r *volume.UnmountRequest) error {
	log.Println("unmount", r.Name, r.ID)
	return nil
}

func (v volumes) Capabilities() *volume.CapabilitiesResponse {
	return &volume.CapabilitiesResponse{Capabilities: volume.Capability{Scope: os.Getenv("SCOPE")}}
}
