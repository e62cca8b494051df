package main

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/cli/opts"
	"github.com/moby/buildkit/frontend/dockerfile/dfgitutil"
	"github.com/moby/sys/user"
	"golang.org/x/net/http/httpproxy"
)

func gitURL(text string) (any, error) {
	ref, _, err := dfgitutil.ParseGitRef(text)
	if err != nil {
		return nil, err
	}
	return []string{ref.Remote, ref.Ref, ref.SubDir, ref.Checksum}, nil
}

// A host, a space, and NO_PROXY. Returns whether the connection is direct.
func noProxy(text string) (any, error) {
	host, exceptions, _ := strings.Cut(text, " ")
	config := httpproxy.Config{HTTPSProxy: "http://proxy.test", NoProxy: exceptions}
	proxy, err := config.ProxyFunc()(&url.URL{Scheme: "https", Host: host})
	return proxy == nil, err
}

// USER[:GROUP], /etc/passwd and /etc/group, separated by "|".
func execUser(text string) (any, error) {
	parts := strings.Split(text, "|")
	found, err := user.GetExecUser(parts[0], nil, strings.NewReader(parts[1]), strings.NewReader(parts[2]))
	if err != nil {
		return nil, err
	}
	groups := append(found.Sgids, found.Gid)
	slices.Sort(groups)
	return []any{found.Uid, found.Gid, slices.Compact(groups)}, nil
}

func mount(text string) (any, error) {
	var option opts.MountOpt
	if err := option.Set(text); err != nil {
		return nil, err
	}
	m := option.Value()[0]
	return []any{m.Type, m.Source, m.Target, m.ReadOnly, m.VolumeOptions != nil && m.VolumeOptions.NoCopy}, nil
}

// Merges the files between "---", and lists some settings of the service "a".
func compose(text string) (any, error) {
	details := types.ConfigDetails{WorkingDir: "/"}
	for _, file := range strings.Split(text, "---\n") {
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: "compose.yaml", Content: []byte(file)})
	}
	project, err := loader.LoadWithContext(context.Background(), details, func(options *loader.Options) {
		options.SetProjectName("test", true)
		options.SkipValidation = true
	})
	if err != nil {
		return nil, err
	}
	service, lines := project.Services["a"], []string{}
	for i, word := range service.Command {
		lines = append(lines, fmt.Sprintf("%d %s", i, word))
	}
	for name, value := range service.Environment {
		lines = append(lines, name+"="+*value)
	}
	for _, p := range service.Ports {
		lines = append(lines, fmt.Sprintf("%s:%s:%d/%s", p.HostIP, p.Published, p.Target, p.Protocol))
	}
	for _, v := range service.Volumes {
		lines = append(lines, fmt.Sprintf("%s %s %s %t", v.Type, v.Source, v.Target, v.ReadOnly))
	}
	slices.Sort(lines)
	return lines, nil
}
