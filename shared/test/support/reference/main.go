// Parses inputs with the libraries of Docker, Compose and BuildKit. The argument is a format. Standard input is a JSON
// list of strings, and standard output the list of results, with null for a rejected input.
package main

import (
	"encoding/csv"
	"encoding/json"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/distribution/reference"
	"github.com/docker/cli/pkg/kvfile"
	"github.com/docker/cli/templates"
	"github.com/docker/go-connections/nat"
	"github.com/docker/go-units"
	"github.com/mattn/go-shellwords"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerfile/shell"
	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"
	mode "github.com/tonistiigi/dchapes-mode"
)

// The same as VARIABLES in ../formats.ts.
var variables = shell.EnvsFromSlice([]string{"SET=a.b a.c", "EMPTY="})

var formats = map[string]func(string) (any, error){
	"env": func(s string) (any, error) { return dotenv.UnmarshalWithLookup(s, variables.Get) },
	"interpolation": func(s string) (any, error) {
		return template.SubstituteWithOptions(s, variables.Get, template.WithoutLogging)
	},
	"duration":       func(s string) (any, error) { return time.ParseDuration(s) },
	"size":           func(s string) (any, error) { return units.RAMInBytes(s) },
	"csv":            func(s string) (any, error) { return csv.NewReader(strings.NewReader(s)).Read() },
	"command":        func(s string) (any, error) { return list(shellwords.Parse(s)) },
	"env-file":       func(s string) (any, error) { return list(kvfile.ParseFromReader(strings.NewReader(s), nil)) },
	"words":          func(s string) (any, error) { return list(shell.NewLex('\\').ProcessWords(s, variables)) },
	"word":           word,
	"dockerfile":     dockerfile,
	"dockerignore":   dockerignore,
	"image":          image,
	"chmod":          chmod,
	"mount":          mount,
	"compose":        compose,
	"compose-values": composeValues,
	"resolv.conf":    resolvConf,
	"challenge":      authChallenge,
	"git-url":        gitURL,
	"no-proxy":       noProxy,
	"user":           execUser,
	"port":           port,
	"template":       goTemplate,
}

func list(items []string, err error) (any, error) {
	return append([]string{}, items...), err
}

func word(text string) (any, error) {
	result, _, err := shell.NewLex('\\').ProcessWord(text, variables)
	return result, err
}

func dockerfile(text string) (any, error) {
	parsed, err := parser.Parse(strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	statements := [][]string{}
	for _, node := range parsed.AST.Children {
		parts := append([]string{strings.TrimSpace(node.Original)}, node.Flags...)
		for _, heredoc := range node.Heredocs {
			parts = append(parts, heredoc.Name, heredoc.Content)
		}
		statements = append(statements, parts)
	}
	return statements, nil
}

// The first line is the path.
func dockerignore(text string) (any, error) {
	path, file, _ := strings.Cut(text, "\n")
	patterns, err := ignorefile.ReadAll(strings.NewReader(file))
	if err != nil {
		return nil, err
	}
	matcher, err := patternmatcher.New(patterns)
	if err != nil {
		return nil, err
	}
	excluded, parent, parts := false, patternmatcher.MatchInfo{}, strings.Split(path, "/")
	for i := 0; i < len(parts) && err == nil; i++ {
		excluded, parent, err = matcher.MatchesUsingParentResults(strings.Join(parts[:i+1], "/"), parent)
	}
	return excluded, err
}

// The permissions of a file in octal, a space, and the symbolic change.
func chmod(text string) (any, error) {
	octal, change, _ := strings.Cut(text, " ")
	old, _ := strconv.ParseUint(octal, 8, 32)
	set, err := mode.Parse(change)
	if err != nil {
		return nil, err
	}
	return set.Apply(os.FileMode(old)).Perm(), nil
}

func image(text string) (any, error) {
	name, err := reference.ParseNormalizedNamed(text)
	if err != nil {
		return nil, err
	}
	return reference.TagNameOnly(name).String(), nil
}

func port(text string) (any, error) {
	mappings, err := nat.ParsePortSpec(text)
	ports := [][]string{}
	for _, mapping := range mappings {
		ports = append(ports, []string{mapping.Binding.HostIP, mapping.Binding.HostPort, string(mapping.Port)})
	}
	return ports, err
}

func goTemplate(text string) (any, error) {
	parsed, err := templates.Parse(text)
	if err != nil {
		return nil, err
	}
	var out strings.Builder
	err = parsed.Execute(&out, map[string]any{
		"Name": "web's <a&b> (1)", "Empty": "", "Count": 42, "On": true,
		"List": []string{"x", "y z"}, "Labels": map[string]string{"b": "2", "a": "1"},
	})
	return out.String(), err
}

func main() {
	var inputs []string
	if err := json.NewDecoder(os.Stdin).Decode(&inputs); err != nil {
		panic(err)
	}
	results := make([]any, len(inputs))
	for i, input := range inputs {
		if result, err := formats[os.Args[1]](input); err == nil {
			results[i] = result
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(results); err != nil {
		panic(err)
	}
}
