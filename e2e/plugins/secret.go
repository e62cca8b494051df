package main

import (
	"log"

	"github.com/docker/go-plugins-helpers/secrets"
)

// A secret's value is its label "path" and the name of the task.
type vault struct{}

func (vault) Get(r secrets.Request) secrets.Response {
	log.Println("get", r.SecretName, r.ServiceName)
	path := r.SecretLabels["path"]
	if path == "" {
		return secrets.Response{Err: "the label path is missing"}
	}
	return secrets.Response{Value: []byte("value of " + path + " for " + r.TaskName), DoNotReuse: true}
}
