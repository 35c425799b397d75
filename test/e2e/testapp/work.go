package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"time"
)

// work makes the app one that is busy when it is stopped. It subscribes to the topic with its id, and
// to the dead letters of that. The data of an event, or the method of a call, says what to do:
//
//	slow   waits until the app is being stopped, then uses the sidecar, and calls the app $NEXT if that is set
//	stuck  never ends, unless the file "unstuck" exists
//
// When asked to end, the app uses its sidecar too. It writes all this to the file APP_ID.txt.
func work() {
	id := os.Getenv("APP_ID")
	notes, err := os.OpenFile(id+".txt", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	check(err)
	use := func(event string) string {
		return fmt.Sprint(status(http.MethodPost, "/v1.0/state/statestore", `[{"key":"k","value":1}]`), status(http.MethodPost, "/v1.0/publish/pubsub/"+id, `"`+event+`"`))
	}
	do := func(kind, what string) {
		fmt.Fprintln(notes, kind, what, "begun")
		switch what {
		case "slow":
			for !beingStopped() {
				time.Sleep(200 * time.Millisecond)
			}
			time.Sleep(100 * time.Millisecond) // a stop that does not wait would end the app now
			if next := os.Getenv("NEXT"); next != "" {
				fmt.Fprintln(notes, "called", next, status(http.MethodGet, "/v1.0/invoke/"+next+"/method/echo", ""))
			}
			fmt.Fprintln(notes, kind, what, "done", use("from-"+kind))
		case "stuck":
			if _, err := os.Stat("unstuck"); err != nil {
				wait()
			}
		}
	}
	http.HandleFunc("GET /dapr/subscribe", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `[{"pubsubname": "pubsub", "topic": %q, "route": "/topic/event", "deadLetterTopic": "dead-%[1]s"},
			{"pubsubname": "pubsub", "topic": "dead-%[1]s", "route": "/topic/dead"}]`, id)
	})
	http.HandleFunc("/topic/{kind}", func(_ http.ResponseWriter, r *http.Request) {
		var event struct{ Data string }
		check(json.NewDecoder(r.Body).Decode(&event))
		do(r.PathValue("kind"), event.Data)
	})
	http.HandleFunc("/call/{what}", func(_ http.ResponseWriter, r *http.Request) { do("call", r.PathValue("what")) })
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, terminate)
	go func() {
		<-asked
		fmt.Fprintln(notes, "asked to end", use("from-end"))
		os.Exit(0)
	}()
}

// status calls the sidecar and returns the status of its response.
func status(method, path, body string) int {
	req, err := http.NewRequest(method, sidecar(path), strings.NewReader(body))
	check(err)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Dapr-Api-Token", os.Getenv("DAPR_API_TOKEN"))
	res, err := http.DefaultClient.Do(req)
	check(err)
	defer res.Body.Close()
	return res.StatusCode
}

// beingStopped reports whether the app gets no more events, or the file "restarting" exists. The app cannot see a
// restart otherwise, because its own calls work until it has finished.
func beingStopped() bool {
	if _, err := os.Stat("restarting"); err == nil {
		return true
	}
	res, err := http.Get(sidecar("/v1.0/healthz"))
	check(err)
	defer res.Body.Close()
	reason, err := io.ReadAll(res.Body)
	check(err)
	return strings.Contains(string(reason), "being stopped")
}
