package pluggabletest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"
)

// event is one event, or the result of one.
type event struct {
	Data        []byte            `json:"data,omitempty"`
	Metadata    map[string]string `json:"metadata,omitempty"`
	ContentType string            `json:"contentType,omitempty"`
	// Done is the index of a processed event. The first one has the index 1.
	Done int `json:"done,omitempty"`
}

// topic has the events of a file. Each event goes to one subscriber, until one has processed it.
type topic struct {
	mu      sync.Mutex
	file    *os.File
	err     error
	events  []*event
	state   []int         // of each event: one of the constants below
	changed chan struct{} // closed and replaced when an event waits
}

const (
	waiting = iota
	taken
	done
)

func (c *Component) topic(name string) *topic {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.topics[name]
	if t == nil {
		t = &topic{changed: make(chan struct{})}
		t.open(filepath.Join(c.Folder, name))
		c.topics[name] = t
	}
	return t
}

// open reads the events that a former program has kept.
func (t *topic) open(path string) {
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.err = err
		return
	}
	for lines := json.NewDecoder(bytes.NewReader(old)); ; {
		e := new(event)
		if lines.Decode(e) != nil {
			break
		}
		t.add(e)
	}
	t.file, t.err = os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
}

func (t *topic) add(e *event) {
	if e.Done > 0 {
		t.state[e.Done-1] = done
		return
	}
	t.events, t.state = append(t.events, e), append(t.state, waiting)
}

// publish writes the event to the file before it returns.
func (t *topic) publish(e *event) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil {
		return t.err
	}
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	if _, err := t.file.Write(append(line, '\n')); err != nil {
		return err
	}
	t.add(e)
	t.wake()
	return nil
}

func (t *topic) wake() {
	close(t.changed)
	t.changed = make(chan struct{})
}

// take returns the next event that waits, with its index from 1.
func (t *topic) take(ctx context.Context) (*event, int) {
	for {
		t.mu.Lock()
		changed := t.changed
		for i, state := range t.state {
			if state == waiting {
				e := t.events[i]
				t.state[i] = taken
				t.mu.Unlock()
				return e, i + 1
			}
		}
		t.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, 0
		}
	}
}

func (t *topic) giveBack(index int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.state[index-1] == taken {
		t.state[index-1] = waiting
		t.wake()
	}
}

// serve sends events until the subscriber leaves. result returns the ID of the next result and whether the event has failed.
func (t *topic) serve(ctx context.Context, send func(*event, string) error, result func() (id string, failed bool, err error)) error {
	if t.err != nil {
		return t.err
	}
	ctx, cancel := context.WithCancel(ctx)
	var mu sync.Mutex
	sent := make(map[int]bool)
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		for index := range sent {
			t.giveBack(index)
		}
	}()
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	sending.Go(func() {
		defer cancel()
		for {
			e, index := t.take(ctx)
			if e == nil {
				return
			}
			mu.Lock()
			sent[index] = true
			mu.Unlock()
			if send(e, strconv.Itoa(index)) != nil {
				return
			}
		}
	})
	for {
		id, failed, err := result()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		index, err := strconv.Atoi(id)
		if err != nil {
			return err
		}
		mu.Lock()
		delete(sent, index)
		mu.Unlock()
		if failed {
			t.giveBack(index)
		} else if err := t.publish(&event{Done: index}); err != nil {
			return err
		}
	}
}

type broker struct {
	componentsv1.UnimplementedPubSubServer
	c *Component
}

func (b broker) Init(ctx context.Context, r *componentsv1.PubSubInitRequest) (*componentsv1.PubSubInitResponse, error) {
	return new(componentsv1.PubSubInitResponse), b.c.initialise(ctx, "pubsub", r.GetMetadata())
}

// Features includes batches if the component has the setting "bulk".
func (b broker) Features(ctx context.Context, _ *componentsv1.FeaturesRequest) (*componentsv1.FeaturesResponse, error) {
	settings, err := b.c.of(ctx, "pubsub")
	features := []string{"MESSAGE_TTL"}
	if settings["bulk"] != "" {
		features = append(features, "BULK_PUBSUB")
	}
	return &componentsv1.FeaturesResponse{Features: features}, err
}

func (b broker) Publish(ctx context.Context, r *componentsv1.PublishRequest) (*componentsv1.PublishResponse, error) {
	if _, err := b.c.of(ctx, "pubsub"); err != nil {
		return nil, err
	}
	return new(componentsv1.PublishResponse), b.c.topic(r.GetTopic()).publish(&event{Data: r.GetData(), Metadata: r.GetMetadata(), ContentType: r.GetContentType()})
}

// BulkPublish refuses the entries that have the metadata "fail", with its text. Publish does not.
func (b broker) BulkPublish(ctx context.Context, r *componentsv1.BulkPublishRequest) (*componentsv1.BulkPublishResponse, error) {
	settings, err := b.c.of(ctx, "pubsub")
	if err != nil {
		return nil, err
	}
	if settings["bulk"] == "" {
		return b.UnimplementedPubSubServer.BulkPublish(ctx, r)
	}
	res := new(componentsv1.BulkPublishResponse)
	for _, e := range r.GetEntries() {
		if reason := e.GetMetadata()["fail"]; reason != "" {
			res.FailedEntries = append(res.FailedEntries, &componentsv1.BulkPublishResponseFailedEntry{EntryId: e.GetEntryId(), Error: reason})
			continue
		}
		if err := b.c.topic(r.GetTopic()).publish(&event{Data: e.GetEvent(), Metadata: e.GetMetadata(), ContentType: e.GetContentType()}); err != nil {
			return nil, err
		}
	}
	return res, nil
}

func (b broker) PullMessages(stream componentsv1.PubSub_PullMessagesServer) error {
	if _, err := b.c.of(stream.Context(), "pubsub"); err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	topic := first.GetTopic().GetName()
	return b.c.topic(topic).serve(stream.Context(), func(e *event, id string) error {
		return stream.Send(&componentsv1.PullMessagesResponse{Data: e.Data, TopicName: topic, Metadata: e.Metadata, ContentType: e.ContentType, Id: id})
	}, func() (string, bool, error) {
		r, err := stream.Recv()
		return r.GetAckMessageId(), r.GetAckError() != nil, err
	})
}

type input struct {
	componentsv1.UnimplementedInputBindingServer
	c *Component
}

func (i input) Init(ctx context.Context, r *componentsv1.InputBindingInitRequest) (*componentsv1.InputBindingInitResponse, error) {
	return new(componentsv1.InputBindingInitResponse), i.c.initialise(ctx, "input", r.GetMetadata())
}

func (i input) Read(stream componentsv1.InputBinding_ReadServer) error {
	if _, err := i.c.of(stream.Context(), "input"); err != nil {
		return err
	}
	return i.c.topic("binding-"+instance(stream.Context())).serve(stream.Context(), func(e *event, id string) error {
		return stream.Send(&componentsv1.ReadResponse{Data: e.Data, Metadata: e.Metadata, MessageId: id})
	}, func() (string, bool, error) {
		r, err := stream.Recv()
		return r.GetMessageId(), r.GetResponseError() != nil, err
	})
}
