package main

import (
	"encoding/binary"
	"io"
	"log"
	"net/http"
	"os"

	"github.com/docker/go-plugins-helpers/sdk"
	"google.golang.org/protobuf/encoding/protowire"
)

type logRequest struct {
	File string
	Info struct {
		Config        map[string]string
		ContainerName string
	}
}

// Prints each entry with its container and its stream. Refuses the option "refuse".
func newLogHandler() sdk.Handler {
	handler := sdk.NewHandler(`{"Implements": ["LogDriver"]}`)
	handle := func(method string, answer func(logRequest) string) {
		handler.HandleFunc("/LogDriver."+method, func(w http.ResponseWriter, r *http.Request) {
			var request logRequest
			if sdk.DecodeRequest(w, r, &request) == nil {
				sdk.EncodeResponse(w, map[string]string{"Err": answer(request)}, false)
			}
		})
	}
	handle("StartLogging", func(r logRequest) string {
		if why := r.Info.Config["refuse"]; why != "" {
			return why
		}
		pipe, err := os.Open(r.File)
		if err != nil {
			return err.Error()
		}
		log.Println("start", r.Info.ContainerName, r.File)
		go printEntries(r.Info.ContainerName, pipe)
		return ""
	})
	handle("StopLogging", func(r logRequest) string {
		log.Println("stop", r.File)
		return ""
	})
	return handler
}

func printEntries(container string, pipe *os.File) {
	defer pipe.Close()
	for {
		var length uint32
		if binary.Read(pipe, binary.BigEndian, &length) != nil {
			return
		}
		entry := make([]byte, length)
		if _, err := io.ReadFull(pipe, entry); err != nil {
			return
		}
		texts := map[protowire.Number][]byte{}
		for len(entry) > 0 {
			number, kind, n := protowire.ConsumeTag(entry)
			if kind == protowire.BytesType {
				texts[number], _ = protowire.ConsumeBytes(entry[n:])
			}
			entry = entry[n+protowire.ConsumeFieldValue(number, kind, entry[n:]):]
		}
		log.Println("entry", container, string(texts[1]), string(texts[3]))
	}
}
