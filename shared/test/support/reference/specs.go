package main

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/docker/cli/opts"
	"github.com/docker/distribution/registry/client/auth/challenge"
	"github.com/moby/buildkit/frontend/dockerfile/dfgitutil"
	"github.com/moby/buildkit/util/resolvconf"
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

// The name servers, search domains and options.
func resolvConf(text string) (any, error) {
	conf, err := resolvconf.Parse(strings.NewReader(text), "")
	return []any{
		append([]netip.Addr{}, conf.NameServers()...),
		append([]string{}, conf.Search()...),
		append([]string{}, conf.Options()...),
	}, err
}

// A WWW-Authenticate header. Returns the scheme, and for a token its realm and service.
func authChallenge(text string) (any, error) {
	response := http.Response{StatusCode: http.StatusUnauthorized, Header: http.Header{"Www-Authenticate": {text}}}
	for _, found := range challenge.ResponseChallenges(&response) {
		switch realm := found.Parameters["realm"]; {
		case found.Scheme == "basic":
			return []string{"basic"}, nil
		case found.Scheme == "bearer" && realm != "":
			return []string{"bearer", realm, found.Parameters["service"]}, nil
		}
	}
	return nil, nil
}
