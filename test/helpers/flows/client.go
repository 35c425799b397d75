package flows

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// callTimeout limits each request.
const callTimeout = time.Minute

var errNotFound = errors.New("there is no such instance")

// Client runs plans through the routes for operators. It sends each request to any of the sidecars, and repeats
// those that fail until its context ends. It reads only through routes that do not wake an instance, so an
// instance that the sidecars have forgotten stays unfinished.
type Client struct {
	HTTP *http.Client
	// Sidecars are the URLs of the app's replicas, such as http://127.0.0.1:3500.
	Sidecars []string
}

// Run is Start and Finish for one plan.
func (c Client) Run(ctx context.Context, name string, plan Plan) error {
	ids, err := c.Start(ctx, name, plan)
	if err != nil {
		return err
	}
	return c.Finish(ctx, ids, plan)
}

// Start starts an instance. Each attempt has a new id that begins with the name, because an attempt that has failed
// may have started one too. The last id belongs to the attempt that has succeeded.
func (c Client) Start(ctx context.Context, name string, plan Plan) (ids []string, err error) {
	input, err := json.Marshal(plan)
	if err != nil {
		return nil, err
	}
	text := string(input)
	err = repeat(ctx, func() error {
		id := name + "-" + strconv.Itoa(len(ids))
		ids = append(ids, id)
		return c.call(ctx, http.MethodPost, workflowapi.Path, workflowapi.StartRequest{Name: Name, ID: id, Input: &text}, nil)
	})
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	return ids, nil
}

// Finish takes the ids from Start. It raises the events that the instances wait for, waits for their ends, and
// checks their histories.
func (c Client) Finish(ctx context.Context, ids []string, plan Plan) error {
	for i := len(ids) - 1; i >= 0; i-- {
		id := ids[i]
		switch err := c.await(ctx, id); {
		case errors.Is(err, errNotFound) && i < len(ids)-1:
			continue
		case err != nil:
			return fmt.Errorf("%s: %w%s", id, err, c.explain(context.WithoutCancel(ctx), id))
		}
		if _, err := Check(id, plan, func(id string) ([]*protos.HistoryEvent, error) { return c.history(ctx, id) }); err != nil {
			return err
		}
	}
	return nil
}

// await raises each event until one call succeeds, and not again: an acknowledged event must not get lost.
func (c Client) await(ctx context.Context, id string) (result error) {
	raised := map[string]bool{"": true}
	err := repeat(ctx, func() error {
		var i workflowapi.Instance
		switch err := c.call(ctx, http.MethodGet, workflowapi.InstancePath(id, ""), nil, &i); {
		case errors.Is(err, errNotFound):
			result = err
			return nil
		case err != nil:
			return err
		case i.Status == "COMPLETED":
			return nil
		case i.Status != "RUNNING" && i.Status != "PENDING":
			result = fmt.Errorf("the status is %s: %s", i.Status, i.Failure)
			return nil
		case !raised[i.CustomStatus]:
			data := fmt.Sprintf(`{"value":1,"run":%d}`, rand.Uint32())
			if err := c.call(ctx, http.MethodPost, workflowapi.InstancePath(id, workflowapi.Raise), workflowapi.ActionRequest{Event: i.CustomStatus, Data: &data}, nil); err != nil {
				return err
			}
			raised[i.CustomStatus] = true
		}
		return fmt.Errorf("the status is %s", i.Status)
	})
	return errors.Join(err, result)
}

func (c Client) history(ctx context.Context, id string) (events []*protos.HistoryEvent, err error) {
	for from := 0; ; {
		var page workflowapi.History
		if err := repeat(ctx, func() error {
			return c.call(ctx, http.MethodGet, workflowapi.InstancePath(id, workflowapi.HistoryPart)+"?from="+strconv.Itoa(from), nil, &page)
		}); err != nil {
			return nil, err
		}
		for _, text := range page.Events {
			e := new(protos.HistoryEvent)
			if err := protojson.Unmarshal(text, e); err != nil {
				return nil, err
			}
			events = append(events, e)
		}
		if from = page.Next; from == 0 {
			return events, nil
		}
	}
}

// explain returns a line about what the instance waits for.
func (c Client) explain(ctx context.Context, id string) string {
	var text json.RawMessage
	if err := c.call(ctx, http.MethodGet, workflowapi.InstancePath(id, workflowapi.ExplainPart), nil, &text); err != nil {
		return ""
	}
	return fmt.Sprintf("\n%.2000s", text)
}

// repeat calls f until it succeeds. When ctx ends, it returns the last error before that.
func repeat(ctx context.Context, f func() error) (last error) {
	pauses := backoff.Doubling{First: 50 * time.Millisecond, Longest: time.Second}
	for {
		err := f()
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if pauses.Wait(ctx) != nil {
			return last
		}
	}
}

func (c Client) call(ctx context.Context, method, path string, request, response any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var body bytes.Buffer
	if request != nil {
		if err := json.NewEncoder(&body).Encode(request); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.Sidecars[rand.IntN(len(c.Sidecars))]+path, &body)
	if err != nil {
		return err
	}
	res, err := c.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	switch {
	case err != nil:
		return err
	case res.StatusCode == http.StatusNotFound && bytes.Contains(text, []byte(workflowapi.CodeNotFound)):
		return errNotFound
	case res.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s: %s", method, path, res.Status, text)
	case response == nil:
		return nil
	}
	return json.Unmarshal(text, response)
}
