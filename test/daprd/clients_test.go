package daprd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/textproto"
	"net/url"
	"strings"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	_ "google.golang.org/genproto/googleapis/rpc/errdetails" // the details' types
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// client calls one API of a sidecar, HTTP or gRPC, in terms that both share. Its
// errors are *refusal.
type client interface {
	name() string
	get(store, key, consistency string) (item, error)
	save(store string, writes ...write) error
	delete(store string, w write) error
	bulk(store string, keys ...string) ([]item, error)
	transact(store string, steps ...step) error
	query(store, query string) error
	secret(store, key string) (map[string]string, error)
	secrets(store string) (map[string]map[string]string, error)
	encrypt(component, key, algorithm, text string) (string, error)
	decrypt(component, key, document string) (string, error)
	sign(component, key, algorithm, digest string) (string, error)
	// subtle calls an operation of the subtle API, such as Verify, with JSON.
	subtle(component, operation, request string) (string, error)
	publish(pubsub, topic, data string) error
	publishBulk(pubsub, topic string, data ...string) error
	bind(name, operation, data string) (string, error)
	metadata() (*runtimev1.GetMetadataResponse, error)
	setMetadata(key, value string) error
	invoke(app string, call invocation) (reply, error)
	settings(store string, keys ...string) (map[string]string, error)
	subscribe(store string) error
	unsubscribe(store, id string) (message string, err error)
	lock(store, resource, owner string, seconds int32) (bool, error)
	unlock(store, resource, owner string) (int32, error)
	// converse sends a request in JSON and returns the response in JSON.
	converse(component, request string) (string, error)
	converseAlpha1(component, request string) (string, error)
	shutdown() error
}

// refusal is an error that the sidecar responded with.
type refusal struct {
	status  int        // of HTTP
	errCode string     // of HTTP; empty for a response that is plain text
	code    codes.Code // of gRPC
	message string
	details []any
}

func (r *refusal) Error() string {
	return fmt.Sprintf("HTTP %d %s, gRPC %s: %s %v", r.status, r.errCode, r.code, r.message, r.details)
}

// item is a value from a state store.
type item struct {
	key, value string
	etag       bool   // whether it has an etag
	tag        string // the etag
	ttl        bool   // whether it expires
	err        string
}

// write is a save, or a delete without a value.
type write struct {
	key, value, etag         string
	concurrency, consistency string
	metadata                 map[string]string
}

// step is one operation of a transaction.
type step struct {
	operation string
	write
}

// invocation is a call of an app.
type invocation struct {
	verb, method, query, body, contentType string
	header                                 map[string]string
}

// reply is the response of an app.
type reply struct {
	body, contentType string
	header            map[string]string // the headers that begin with X-
}

type httpClient struct {
	s     *sidecar
	token string
}

func (httpClient) name() string { return "http" }

func (c httpClient) call(method, path, body string, headers ...string) (rig.Answer, error) {
	if c.token != "" {
		headers = append(headers, "dapr-api-token: "+c.token)
	}
	a, err := c.s.Try(method, path, body, headers...)
	if err != nil {
		return a, err
	}
	if a.Status < 300 {
		return a, nil
	}
	r := &refusal{status: a.Status, message: strings.TrimSpace(a.Body)}
	if strings.HasPrefix(a.Header.Get("Content-Type"), "application/json") {
		var body struct {
			ErrorCode string `json:"errorCode"`
			Message   string `json:"message"`
			Details   []any  `json:"details"`
		}
		if err := json.Unmarshal([]byte(a.Body), &body); err != nil {
			return a, err
		}
		r.errCode, r.message, r.details = body.ErrorCode, body.Message, body.Details
	}
	return a, r
}

func (c httpClient) get(store, key, consistency string) (item, error) {
	path := statePath(store, key)
	if consistency != "" {
		path += "?consistency=" + consistency
	}
	a, err := c.call(http.MethodGet, path, "")
	if err != nil {
		return item{}, err
	}
	i := item{key: key, value: a.Body, tag: a.Header.Get("ETag"), etag: a.Header.Get("ETag") != ""}
	i.ttl = a.Header.Get("metadata.ttlExpireTime") != ""
	return i, nil
}

func statePath(store, key string) string {
	return "/v1.0/state/" + url.PathEscape(store) + "/" + url.PathEscape(key)
}

func (w write) json() map[string]any {
	m := map[string]any{"key": w.key}
	if w.value != "" {
		m["value"] = json.RawMessage(w.value)
	}
	if w.etag != "" {
		m["etag"] = w.etag
	}
	if w.metadata != nil {
		m["metadata"] = w.metadata
	}
	options := map[string]string{}
	if w.concurrency != "" {
		options["concurrency"] = w.concurrency
	}
	if w.consistency != "" {
		options["consistency"] = w.consistency
	}
	m["options"] = options
	return m
}

func marshal(v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(data)
}

func (c httpClient) save(store string, writes ...write) error {
	body := []any{}
	for _, w := range writes {
		body = append(body, w.json())
	}
	_, err := c.call(http.MethodPost, "/v1.0/state/"+store, marshal(body))
	return err
}

func (c httpClient) delete(store string, w write) error {
	q := url.Values{}
	for name, value := range map[string]string{"concurrency": w.concurrency, "consistency": w.consistency} {
		if value != "" {
			q.Set(name, value)
		}
	}
	var headers []string
	if w.etag != "" {
		headers = append(headers, "If-Match: "+w.etag)
	}
	_, err := c.call(http.MethodDelete, statePath(store, w.key)+"?"+q.Encode(), "", headers...)
	return err
}

func (c httpClient) bulk(store string, keys ...string) ([]item, error) {
	a, err := c.call(http.MethodPost, "/v1.0/state/"+store+"/bulk", marshal(map[string]any{"keys": keys}))
	if err != nil {
		return nil, err
	}
	var body []struct {
		Key, ETag, Error string
		Data             json.RawMessage
		Metadata         map[string]string
	}
	if err := json.Unmarshal([]byte(a.Body), &body); err != nil {
		return nil, err
	}
	items := []item{}
	for _, b := range body {
		items = append(items, item{key: b.Key, value: string(b.Data), etag: b.ETag != "", ttl: b.Metadata["ttlExpireTime"] != "", err: b.Error})
	}
	return items, nil
}

func (c httpClient) transact(store string, steps ...step) error {
	operations := []any{}
	for _, s := range steps {
		operations = append(operations, map[string]any{"operation": s.operation, "request": s.json()})
	}
	_, err := c.call(http.MethodPost, "/v1.0/state/"+store+"/transaction", marshal(map[string]any{"operations": operations}))
	return err
}

func (c httpClient) query(store, query string) error {
	_, err := c.call(http.MethodPost, "/v1.0-alpha1/state/"+store+"/query", query)
	return err
}

func (c httpClient) secret(store, key string) (m map[string]string, err error) {
	a, err := c.call(http.MethodGet, "/v1.0/secrets/"+store+"/"+key, "")
	if err != nil {
		return nil, err
	}
	return m, json.Unmarshal([]byte(a.Body), &m)
}

func (c httpClient) secrets(store string) (m map[string]map[string]string, err error) {
	a, err := c.call(http.MethodGet, "/v1.0/secrets/"+store+"/bulk", "")
	if err != nil {
		return nil, err
	}
	return m, json.Unmarshal([]byte(a.Body), &m)
}

func (c httpClient) encrypt(component, key, algorithm, text string) (string, error) {
	a, err := c.call(http.MethodPut, "/v1.0-alpha1/crypto/"+component+"/encrypt", text, "dapr-key-name: "+key, "dapr-key-wrap-algorithm: "+algorithm)
	return a.Body, err
}

func (c httpClient) decrypt(component, key, document string) (string, error) {
	a, err := c.call(http.MethodPut, "/v1.0-alpha1/crypto/"+component+"/decrypt", document, "dapr-key-name: "+key)
	return a.Body, err
}

func (c httpClient) sign(component, key, algorithm, digest string) (string, error) {
	a, err := c.call(http.MethodPost, "/v1.0-alpha1/subtlecrypto/"+component+"/sign", marshal(map[string]any{
		"keyName": key, "algorithm": algorithm, "digest": []byte(digest),
	}))
	if err != nil {
		return "", err
	}
	var m struct{ Signature []byte }
	return string(m.Signature), json.Unmarshal([]byte(a.Body), &m)
}

func (c httpClient) subtle(component, operation, request string) (string, error) {
	a, err := c.call(http.MethodPost, "/v1.0-alpha1/subtlecrypto/"+component+"/"+strings.ToLower(operation), request)
	return a.Body, err
}

func (c httpClient) publish(pubsub, topic, data string) error {
	_, err := c.call(http.MethodPost, "/v1.0/publish/"+pubsub+"/"+topic, data)
	return err
}

func (c httpClient) publishBulk(pubsub, topic string, data ...string) error {
	entries := []map[string]string{}
	for i, d := range data {
		entries = append(entries, map[string]string{"entryId": fmt.Sprint(i), "event": d, "contentType": "text/plain"})
	}
	_, err := c.call(http.MethodPost, "/v1.0/publish/bulk/"+pubsub+"/"+topic, marshal(entries))
	return err
}

func (c httpClient) bind(name, operation, data string) (string, error) {
	a, err := c.call(http.MethodPost, "/v1.0/bindings/"+name, marshal(map[string]any{"operation": operation, "data": json.RawMessage(data)}))
	return a.Body, err
}

func (c httpClient) subscribe(store string) error {
	_, err := c.call(http.MethodGet, "/v1.0/configuration/"+store+"/subscribe", "")
	return err
}

func (c httpClient) metadata() (*runtimev1.GetMetadataResponse, error) {
	a, err := c.call(http.MethodGet, "/v1.0/metadata", "")
	if err != nil {
		return nil, err
	}
	m := new(runtimev1.GetMetadataResponse)
	return m, protojson.Unmarshal([]byte(a.Body), m)
}

func (c httpClient) setMetadata(key, value string) error {
	_, err := c.call(http.MethodPut, "/v1.0/metadata/"+key, value)
	return err
}

func (c httpClient) invoke(app string, call invocation) (reply, error) {
	var headers []string
	if call.contentType != "" {
		headers = append(headers, "Content-Type: "+call.contentType)
	}
	for name, value := range call.header {
		headers = append(headers, name+": "+value)
	}
	path := "/v1.0/invoke/" + app + "/method/" + call.method
	if call.query != "" {
		path += "?" + call.query
	}
	a, err := c.call(call.verb, path, call.body, headers...)
	if err != nil {
		return reply{}, err
	}
	r := reply{body: a.Body, contentType: a.Header.Get("Content-Type"), header: map[string]string{}}
	for name := range a.Header {
		if strings.HasPrefix(name, "X-") {
			r.header[name] = a.Header.Get(name)
		}
	}
	return r, nil
}

// settings returns the items as "value" or "value, version 1".
func (c httpClient) settings(store string, keys ...string) (map[string]string, error) {
	a, err := c.call(http.MethodGet, "/v1.0/configuration/"+store+"?"+url.Values{"key": keys}.Encode(), "")
	if err != nil || a.Status == http.StatusNoContent {
		return map[string]string{}, err
	}
	var body map[string]setting
	err = json.Unmarshal([]byte(a.Body), &body)
	return texts(body), err
}

type setting struct{ Value, Version string }

func (s setting) GetValue() string   { return s.Value }
func (s setting) GetVersion() string { return s.Version }

func texts[T interface {
	GetValue() string
	GetVersion() string
}](items map[string]T) map[string]string {
	all := map[string]string{}
	for key, i := range items {
		all[key] = i.GetValue()
		if v := i.GetVersion(); v != "" {
			all[key] += ", version " + v
		}
	}
	return all
}

func (c httpClient) unsubscribe(store, id string) (string, error) {
	_, err := c.call(http.MethodGet, "/v1.0/configuration/"+store+"/"+id+"/unsubscribe", "")
	var r *refusal
	if errors.As(err, &r) && r.errCode == "" {
		return r.message, nil
	}
	return "", err
}

func (c httpClient) lock(store, resource, owner string, seconds int32) (bool, error) {
	a, err := c.call(http.MethodPost, "/v1.0-alpha1/lock/"+store, marshal(map[string]any{"resourceId": resource, "lockOwner": owner, "expiryInSeconds": seconds}))
	if err != nil {
		return false, err
	}
	var body struct{ Success *bool }
	if err := json.Unmarshal([]byte(a.Body), &body); err != nil || body.Success == nil {
		return false, fmt.Errorf("%s: %w", a.Body, err)
	}
	return *body.Success, nil
}

func (c httpClient) unlock(store, resource, owner string) (int32, error) {
	a, err := c.call(http.MethodPost, "/v1.0-alpha1/unlock/"+store, marshal(map[string]any{"resourceId": resource, "lockOwner": owner}))
	if err != nil {
		return 0, err
	}
	var body struct{ Status *int32 }
	if err := json.Unmarshal([]byte(a.Body), &body); err != nil || body.Status == nil {
		return 0, fmt.Errorf("%s: %w", a.Body, err)
	}
	return *body.Status, nil
}

func (c httpClient) converse(component, request string) (string, error) {
	a, err := c.call(http.MethodPost, "/v1.0-alpha2/conversation/"+component+"/converse", request)
	return a.Body, err
}

func (c httpClient) converseAlpha1(component, request string) (string, error) {
	a, err := c.call(http.MethodPost, "/v1.0-alpha1/conversation/"+component+"/converse", request)
	return a.Body, err
}

func (c httpClient) shutdown() error {
	_, err := c.call(http.MethodPost, "/v1.0/shutdown", "")
	return err
}

type grpcClient struct {
	s     *sidecar
	token string
}

func (grpcClient) name() string { return "grpc" }

// ctx returns a context with the token and the header as metadata.
func (c grpcClient) ctx(header map[string]string) context.Context {
	md := metadata.New(header)
	if c.token != "" {
		md.Set("dapr-api-token", c.token)
	}
	return metadata.NewOutgoingContext(c.s.T.Context(), md)
}

// refused converts a gRPC status to a refusal.
func refused(err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(err)
	r := &refusal{code: s.Code(), message: s.Message()}
	for _, d := range s.Proto().GetDetails() {
		text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(d)
		if err != nil {
			return err
		}
		var v any
		if err := json.Unmarshal(text, &v); err != nil {
			return err
		}
		r.details = append(r.details, v)
	}
	return r
}

func (c grpcClient) get(store, key, consistency string) (item, error) {
	res, err := c.s.GetState(c.ctx(nil), &runtimev1.GetStateRequest{
		StoreName: store, Key: key, Consistency: commonv1.StateOptions_StateConsistency(enum(consistency, consistencies)),
	})
	if err != nil {
		return item{}, refused(err)
	}
	return item{
		key: key, value: string(res.GetData()), tag: res.GetEtag(), etag: res.GetEtag() != "", ttl: res.GetMetadata()["ttlExpireTime"] != "",
	}, nil
}

var (
	concurrencies = map[string]int32{"": 0, "first-write": 1, "last-write": 2}
	consistencies = map[string]int32{"": 0, "eventual": 1, "strong": 2}
)

// enum returns the number of an option, or an invalid number for an unknown option.
func enum(name string, numbers map[string]int32) int32 {
	if n, ok := numbers[name]; ok {
		return n
	}
	return 99
}

func (w write) options() *commonv1.StateOptions {
	return &commonv1.StateOptions{
		Concurrency: commonv1.StateOptions_StateConcurrency(enum(w.concurrency, concurrencies)),
		Consistency: commonv1.StateOptions_StateConsistency(enum(w.consistency, consistencies)),
	}
}

func (w write) item() *commonv1.StateItem {
	i := &commonv1.StateItem{Key: w.key, Value: []byte(w.value), Metadata: w.metadata, Options: w.options()}
	if w.etag != "" {
		i.Etag = &commonv1.Etag{Value: w.etag}
	}
	return i
}

func (c grpcClient) save(store string, writes ...write) error {
	req := &runtimev1.SaveStateRequest{StoreName: store}
	for _, w := range writes {
		req.States = append(req.States, w.item())
	}
	_, err := c.s.SaveState(c.ctx(nil), req)
	return refused(err)
}

func (c grpcClient) delete(store string, w write) error {
	i := w.item()
	_, err := c.s.DeleteState(c.ctx(nil), &runtimev1.DeleteStateRequest{StoreName: store, Key: i.GetKey(), Etag: i.GetEtag(), Options: i.GetOptions()})
	return refused(err)
}

func (c grpcClient) bulk(store string, keys ...string) ([]item, error) {
	res, err := c.s.GetBulkState(c.ctx(nil), &runtimev1.GetBulkStateRequest{StoreName: store, Keys: keys})
	if err != nil {
		return nil, refused(err)
	}
	items := []item{}
	for _, i := range res.GetItems() {
		items = append(items, item{
			key: i.GetKey(), value: string(i.GetData()), etag: i.GetEtag() != "", ttl: i.GetMetadata()["ttlExpireTime"] != "", err: i.GetError(),
		})
	}
	return items, nil
}

func (c grpcClient) transact(store string, steps ...step) error {
	req := &runtimev1.ExecuteStateTransactionRequest{StoreName: store}
	for _, s := range steps {
		req.Operations = append(req.Operations, &runtimev1.TransactionalStateOperation{OperationType: s.operation, Request: s.item()})
	}
	_, err := c.s.ExecuteStateTransaction(c.ctx(nil), req)
	return refused(err)
}

func (c grpcClient) query(store, query string) error {
	_, err := c.s.QueryStateAlpha1(c.ctx(nil), &runtimev1.QueryStateRequest{StoreName: store, Query: query})
	return refused(err)
}

func (c grpcClient) secret(store, key string) (map[string]string, error) {
	res, err := c.s.GetSecret(c.ctx(nil), &runtimev1.GetSecretRequest{StoreName: store, Key: key})
	return res.GetData(), refused(err)
}

func (c grpcClient) secrets(store string) (map[string]map[string]string, error) {
	res, err := c.s.GetBulkSecret(c.ctx(nil), &runtimev1.GetBulkSecretRequest{StoreName: store})
	if err != nil {
		return nil, refused(err)
	}
	m := map[string]map[string]string{}
	for name, s := range res.GetData() {
		m[name] = s.GetSecrets()
	}
	return m, nil
}

func (c grpcClient) encrypt(component, key, algorithm, text string) (string, error) {
	stream, err := c.s.EncryptAlpha1(c.ctx(nil))
	if err != nil {
		return "", refused(err)
	}
	_ = stream.Send(&runtimev1.EncryptRequest{ // Recv returns the error
		Options: &runtimev1.EncryptRequestOptions{ComponentName: component, KeyName: key, KeyWrapAlgorithm: algorithm},
		Payload: &commonv1.StreamPayload{Data: []byte(text)},
	})
	return received(stream)
}

func (c grpcClient) decrypt(component, key, document string) (string, error) {
	stream, err := c.s.DecryptAlpha1(c.ctx(nil))
	if err != nil {
		return "", refused(err)
	}
	_ = stream.Send(&runtimev1.DecryptRequest{
		Options: &runtimev1.DecryptRequestOptions{ComponentName: component, KeyName: key}, Payload: &commonv1.StreamPayload{Data: []byte(document)},
	})
	return received(stream)
}

// received ends a stream and returns all that the sidecar has sent.
func received[M interface {
	GetPayload() *commonv1.StreamPayload
}](stream interface {
	CloseSend() error
	Recv() (M, error)
}) (string, error) {
	_ = stream.CloseSend()
	var all []byte
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return string(all), nil
		}
		if err != nil {
			return "", refused(err)
		}
		all = append(all, m.GetPayload().GetData()...)
	}
}

func (c grpcClient) sign(component, key, algorithm, digest string) (string, error) {
	res, err := c.s.SubtleSignAlpha1(c.ctx(nil), &runtimev1.SubtleSignRequest{ComponentName: component, KeyName: key, Algorithm: algorithm, Digest: []byte(digest)})
	return string(res.GetSignature()), refused(err)
}

func (c grpcClient) subtle(component, operation, request string) (string, error) {
	service := runtimev1.File_dapr_proto_runtime_v1_dapr_proto.Services().ByName("Dapr")
	method := service.Methods().ByName(protoreflect.Name("Subtle" + operation + "Alpha1"))
	in, out := dynamicpb.NewMessage(method.Input()), dynamicpb.NewMessage(method.Output())
	if err := protojson.Unmarshal([]byte(request), in); err != nil {
		return "", err
	}
	in.Set(method.Input().Fields().ByName("component_name"), protoreflect.ValueOfString(component))
	if err := c.s.Conn.Invoke(c.ctx(nil), "/"+string(service.FullName())+"/"+string(method.Name()), in, out); err != nil {
		return "", refused(err)
	}
	return asJSON(out)
}

func (c grpcClient) publish(pubsub, topic, data string) error {
	_, err := c.s.PublishEvent(c.ctx(nil), &runtimev1.PublishEventRequest{PubsubName: pubsub, Topic: topic, Data: []byte(data)})
	return refused(err)
}

func (c grpcClient) publishBulk(pubsub, topic string, data ...string) error {
	in := &runtimev1.BulkPublishRequest{PubsubName: pubsub, Topic: topic}
	for i, d := range data {
		in.Entries = append(in.Entries, &runtimev1.BulkPublishRequestEntry{EntryId: fmt.Sprint(i), Event: []byte(d), ContentType: "text/plain"})
	}
	_, err := c.s.BulkPublishEvent(c.ctx(nil), in)
	return refused(err)
}

func (c grpcClient) bind(name, operation, data string) (string, error) {
	res, err := c.s.InvokeBinding(c.ctx(nil), &runtimev1.InvokeBindingRequest{Name: name, Operation: operation, Data: []byte(data)})
	return string(res.GetData()), refused(err)
}

func (c grpcClient) subscribe(store string) error {
	stream, err := c.s.SubscribeConfiguration(c.ctx(nil), &runtimev1.SubscribeConfigurationRequest{StoreName: store})
	if err == nil {
		_, err = stream.Recv()
	}
	return refused(err)
}

func (c grpcClient) metadata() (*runtimev1.GetMetadataResponse, error) {
	res, err := c.s.GetMetadata(c.ctx(nil), &runtimev1.GetMetadataRequest{})
	return res, refused(err)
}

func (c grpcClient) setMetadata(key, value string) error {
	_, err := c.s.SetMetadata(c.ctx(nil), &runtimev1.SetMetadataRequest{Key: key, Value: value})
	return refused(err)
}

func (c grpcClient) invoke(app string, call invocation) (reply, error) {
	var header metadata.MD
	res, err := c.s.InvokeService(c.ctx(call.header), &runtimev1.InvokeServiceRequest{Id: app, Message: &commonv1.InvokeRequest{
		Method: call.method, Data: &anypb.Any{Value: []byte(call.body)}, ContentType: call.contentType,
		HttpExtension: &commonv1.HTTPExtension{
			Verb: commonv1.HTTPExtension_Verb(commonv1.HTTPExtension_Verb_value[call.verb]), Querystring: call.query,
		},
	}}, grpc.Header(&header))
	if err != nil {
		return reply{}, refused(err)
	}
	r := reply{body: string(res.GetData().GetValue()), contentType: res.GetContentType(), header: map[string]string{}}
	for name, values := range header {
		if strings.HasPrefix(name, "x-") {
			r.header[textproto.CanonicalMIMEHeaderKey(name)] = values[0]
		}
	}
	return r, nil
}

func (c grpcClient) settings(store string, keys ...string) (map[string]string, error) {
	res, err := c.s.GetConfiguration(c.ctx(nil), &runtimev1.GetConfigurationRequest{StoreName: store, Keys: keys})
	return texts(res.GetItems()), refused(err)
}

func (c grpcClient) unsubscribe(store, id string) (string, error) {
	res, err := c.s.UnsubscribeConfiguration(c.ctx(nil), &runtimev1.UnsubscribeConfigurationRequest{StoreName: store, Id: id})
	return res.GetMessage(), refused(err)
}

func (c grpcClient) lock(store, resource, owner string, seconds int32) (bool, error) {
	res, err := c.s.TryLockAlpha1(c.ctx(nil), &runtimev1.TryLockRequest{StoreName: store, ResourceId: resource, LockOwner: owner, ExpiryInSeconds: seconds})
	return res.GetSuccess(), refused(err)
}

func (c grpcClient) unlock(store, resource, owner string) (int32, error) {
	res, err := c.s.UnlockAlpha1(c.ctx(nil), &runtimev1.UnlockRequest{StoreName: store, ResourceId: resource, LockOwner: owner})
	return int32(res.GetStatus()), refused(err)
}

func (c grpcClient) converse(component, request string) (string, error) {
	in := &runtimev1.ConversationRequestAlpha2{}
	if err := protojson.Unmarshal([]byte(request), in); err != nil {
		return "", err
	}
	in.Name = component
	res, err := c.s.ConverseAlpha2(c.ctx(nil), in)
	if err != nil {
		return "", refused(err)
	}
	return asJSON(res)
}

func (c grpcClient) converseAlpha1(component, request string) (string, error) {
	in := &runtimev1.ConversationRequest{}
	if err := protojson.Unmarshal([]byte(request), in); err != nil {
		return "", err
	}
	in.Name = component
	res, err := c.s.ConverseAlpha1(c.ctx(nil), in)
	if err != nil {
		return "", refused(err)
	}
	return asJSON(res)
}

func asJSON(m proto.Message) (string, error) {
	text, err := protojson.Marshal(m)
	if err != nil {
		return "", err
	}
	var compact bytes.Buffer // protojson varies its white space
	err = json.Compact(&compact, text)
	return compact.String(), err
}

func (c grpcClient) shutdown() error {
	_, err := c.s.Shutdown(c.ctx(nil), &runtimev1.ShutdownRequest{})
	return refused(err)
}
