package main

import (
	"cmp"
	"log"
	"os"
	"strings"

	"github.com/docker/go-plugins-helpers/authorization"
)

// Refuses requests that contain one of the words in $REFUSE, and responses that contain "classified".
type policy struct{}

func (policy) AuthZReq(r authorization.Request) authorization.Response {
	certificate := "-"
	if len(r.RequestPeerCertificates) > 0 {
		certificate = r.RequestPeerCertificates[0].Subject.CommonName
	}
	log.Println("request", cmp.Or(r.User, "-"), certificate, r.RequestMethod, r.RequestURI, r.RequestHeaders, string(r.RequestBody))
	for _, word := range strings.Split(os.Getenv("REFUSE"), ",") {
		if strings.Contains(r.RequestURI+string(r.RequestBody), word) {
			return authorization.Response{Msg: "no " + word + " here"}
		}
	}
	if strings.Contains(r.RequestURI, "confusing") {
		return authorization.Response{Allow: true, Err: "the policy is broken"}
	}
	return authorization.Response{Allow: true}
}

func (policy) AuthZRes(r authorization.Request) authorization.Response {
	log.Println("response", r.ResponseStatusCode, r.RequestMethod, r.RequestURI)
	return authorization.Response{Allow: !strings.Contains(string(r.ResponseBody), "classified"), Msg: "that is classified"}
}
