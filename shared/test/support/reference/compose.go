package main

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
)

// Merges the files between "---", and returns the service "a".
func loadService(text string) (types.ServiceConfig, error) {
	details := types.ConfigDetails{WorkingDir: "/stack"}
	for _, file := range strings.Split(text, "---\n") {
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: "compose.yaml", Content: []byte(file)})
	}
	project, err := loader.LoadWithContext(context.Background(), details, func(options *loader.Options) {
		options.SetProjectName("test", true)
		options.SkipValidation = true
	})
	if err != nil {
		return types.ServiceConfig{}, err
	}
	return project.Services["a"], nil
}

// Lists the command, environment, ports and volumes.
func compose(text string) (any, error) {
	service, err := loadService(text)
	lines := []string{}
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
	return lines, err
}

func orZero[T any](pointer *T) (value T) {
	if pointer != nil {
		value = *pointer
	}
	return value
}

// Lists the values that have a syntax of their own, like valuesOf in cli/test/compose/formats.system.long.test.ts.
func composeValues(text string) (any, error) {
	s, err := loadService(text)
	lines := []string{}
	add := func(values ...any) { lines = append(lines, strings.TrimSpace(fmt.Sprintln(values...))) }
	health, build := orZero(s.HealthCheck), orZero(s.Build)
	add("limits", int64(s.MemLimit), int64(s.ShmSize), s.CPUS, s.PidsLimit, s.ReadOnly, int64(orZero(s.StopGracePeriod)))
	add("health", strings.Join(health.Test, "|"), int64(orZero(health.Interval)), orZero(health.Retries))
	add("build", build.Context)
	for key, items := range map[string][]string{"dns": s.DNS, "host": s.ExtraHosts.AsList(":"), "expose": s.Expose, "tmpfs": s.Tmpfs} {
		for _, item := range items {
			add(key, item)
		}
	}
	for key, pairs := range map[string]map[string]string{"label": s.Labels, "sysctl": s.Sysctls, "arg": build.Args.ToMapping(), "log": orZero(s.Logging).Options} {
		for name, value := range pairs {
			add(key, name, value)
		}
	}
	for name, limit := range s.Ulimits {
		add("ulimit", name, cmp.Or(limit.Single, limit.Soft), cmp.Or(limit.Single, limit.Hard))
	}
	for name, dependency := range s.DependsOn {
		add("depends", name, dependency.Condition, dependency.Required)
	}
	for name, network := range s.Networks {
		add("network", name, strings.Join(orZero(network).Aliases, ","))
	}
	for _, d := range s.Devices {
		add("device", d.Source, d.Target, d.Permissions)
	}
	for _, secret := range s.Secrets {
		add("secret", secret.Source, path.Base(cmp.Or(secret.Target, secret.Source)), int64(orZero(secret.Mode)))
	}
	for _, p := range s.Ports {
		add("port", p.HostIP, p.Published, p.Target, p.Protocol)
	}
	for _, v := range s.Volumes {
		tmpfs := orZero(v.Tmpfs)
		add("mount", v.Type, v.Source, path.Clean(v.Target), v.ReadOnly, orZero(v.Volume).NoCopy, orZero(v.Bind).Propagation, int64(tmpfs.Size), tmpfs.Mode)
	}
	slices.Sort(lines)
	return slices.Compact(lines), err
}
