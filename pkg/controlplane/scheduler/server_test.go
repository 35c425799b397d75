package scheduler_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func withData(size int) *pb.Job {
	return &pb.Job{DueTime: new("1h"), Data: &anypb.Any{TypeUrl: "example.com/Unknown", Value: make([]byte, size)}}
}

func TestGetReturnsWhatWasScheduled(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	client := pb.NewSchedulerClient(w.dial())
	want := withData(5 << 20)
	want.Schedule, want.Repeats, want.Ttl = new("@daily"), new(uint32(7)), new("P1Y")
	schedulerapi.SetCollapse(want)
	request := &pb.ScheduleJobRequest{Name: "a", Metadata: job("").Metadata(), Job: want}
	_, err := client.ScheduleJob(t.Context(), request)
	require.NoError(t, err)
	_, err = client.ScheduleJob(t.Context(), request)
	assertStatus(t, err, codes.AlreadyExists, "overwrite")

	got, err := client.GetJob(t.Context(), &pb.GetJobRequest{Name: "a", Metadata: job("").Metadata()})
	require.NoError(t, err)
	assert.True(t, proto.Equal(want, got.GetJob()))
	_, err = client.GetJob(t.Context(), &pb.GetJobRequest{Name: "b", Metadata: job("").Metadata()})
	assertStatus(t, err, codes.NotFound, "job not found: b")
}

func TestBadRequests(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	for want, j := range map[string]*pb.Job{
		"job is missing":       nil,
		"needs a schedule":     {},
		"dueTime: ":            in("soon"),
		"ttl: only a job with": {DueTime: new("1s"), Ttl: new("1h")},
		"interval is negative": {DueTime: new("1s"), FailurePolicy: constant(-time.Second, nil)},
		"in a state store":     withData(schedulerapi.MaxJobSize),
	} {
		assertStatus(t, w.trySchedule(job("a"), j, false), codes.InvalidArgument, want)
	}
	assertStatus(t, w.trySchedule(job("a/b"), in("1s"), false), codes.InvalidArgument, "without /")
	assertStatus(t, w.delete(reminder("Cart", "", "a")), codes.InvalidArgument, "actor id")
	_, err := w.DeleteByMetadata(t.Context(), &pb.DeleteByMetadataRequest{Metadata: &pb.JobMetadata{Namespace: "default", AppId: "shop"}})
	assertStatus(t, err, codes.InvalidArgument, "target")
	assert.Empty(t, w.keys())

	client := pb.NewSchedulerClient(w.dial())
	assertStatus(t, streamError(t, client, result(1, true)), codes.InvalidArgument, "first message")
	assertStatus(t, streamError(t, client, opening(shop()), opening(shop())), codes.InvalidArgument, "only results")
	assertStatus(t, streamError(t, client, opening(shop(make([]string, 10_001)...))), codes.InvalidArgument, "at most")
}

func streamError(t *testing.T, client pb.SchedulerClient, messages ...*pb.WatchJobsRequest) error {
	t.Helper()
	stream, err := client.WatchJobs(t.Context())
	require.NoError(t, err)
	for _, message := range messages {
		stream.Send(message) // Recv has the error
	}
	_, err = stream.Recv()
	return err
}

func TestListAndDeleteByTarget(t *testing.T) {
	keys := map[string]schedulerapi.Key{
		"a": job("mail-1"), "b": job("mail-2"), "c": job("sum"),
		"d": {Namespace: "default", AppID: "shop2", Name: "mail-1"}, "e": {Namespace: "default2", AppID: "shop", Name: "mail-1"},
		"f": reminder("Cart", "1", "mail"), "g": reminder("Cart", "1", "|sum"), "h": reminder("Cart", "1|", "sum"),
		"i": reminder("Cart", "2", "mail"), "j": reminder("Cart2", "1", "mail"),
	}
	byName := func(target schedulerapi.Key) func(*world) error {
		return func(w *world) error {
			_, err := w.DeleteByNamePrefix(t.Context(), &pb.DeleteByNamePrefixRequest{NamePrefix: target.Name, Metadata: target.Metadata()})
			return err
		}
	}
	byMetadata := func(target schedulerapi.Key, isPrefix bool) func(*world) error {
		return func(w *world) error {
			_, err := w.DeleteByMetadata(t.Context(), &pb.DeleteByMetadataRequest{Metadata: target.Metadata(), IdPrefixMatch: &isPrefix})
			return err
		}
	}
	filled := func() *world {
		w := start(t, newStore(), scheduler.Options{})
		for _, key := range keys {
			w.schedule(key, in("1h"))
		}
		return w
	}
	letters := func(selected func(key string) bool) (all string) {
		for _, letter := range "abcdefghij" {
			if selected(keys[string(letter)].String()) {
				all += string(letter)
			}
		}
		return all
	}
	for want, remove := range map[string]func(*world) error{
		"ab": byName(job("mail")), "abc": byName(job("")), "f": byName(reminder("Cart", "1", "m")),
		"abcd": byMetadata(job(""), true), "fg": byMetadata(reminder("Cart", "1", ""), false),
		"fgh": byMetadata(reminder("Cart", "1", ""), true), "fghi": byMetadata(reminder("Cart", "", ""), false),
		"abcdfghij": func(w *world) error { return w.DeleteNamespace(t.Context(), "default") },
	} {
		w := filled()
		require.NoError(t, remove(w))
		assert.Equal(t, want, letters(func(key string) bool { return !slices.Contains(w.keys(), key) }))
	}
	w := filled()
	for want, target := range map[string]schedulerapi.Key{"abc": job(""), "fg": reminder("Cart", "1", ""), "fghi": reminder("Cart", "", "")} {
		list, err := w.ListJobs(t.Context(), &pb.ListJobsRequest{Metadata: target.Metadata()})
		require.NoError(t, err)
		assert.Equal(t, want, letters(func(key string) bool {
			return slices.ContainsFunc(list.GetJobs(), func(j *pb.NamedJob) bool { return schedulerapi.KeyOf(j.GetName(), j.GetMetadata()).String() == key })
		}))
	}
}

func TestAppReachesOnlyItsOwnJobs(t *testing.T) {
	ctx := t.Context()
	w := start(t, newStore(), scheduler.Options{Authorize: func(_ context.Context, namespace, appID string) error {
		if namespace != "default" || appID != "shop" {
			return errors.New("the caller is shop")
		}
		return nil
	}})
	foreign := schedulerapi.Key{Namespace: "default", AppID: "shop2", Name: "a"}
	_, err := w.Admin().Import(ctx, schedulerapi.ImportRequest{Records: []schedulerapi.Record{{Key: foreign, Job: in("0s")}}})
	require.NoError(t, err)
	client, metadata := pb.NewSchedulerClient(w.dial()), foreign.Metadata()
	failure := func(_ any, err error) error { return err }
	for _, err := range []error{
		w.trySchedule(foreign, in("1s"), true),
		w.delete(foreign),
		failure(client.GetJob(ctx, &pb.GetJobRequest{Name: "a", Metadata: metadata})),
		failure(client.ListJobs(ctx, &pb.ListJobsRequest{Metadata: metadata})),
		failure(client.DeleteByMetadata(ctx, &pb.DeleteByMetadataRequest{Metadata: metadata})),
		failure(client.DeleteByNamePrefix(ctx, &pb.DeleteByNamePrefixRequest{Metadata: metadata})),
		streamError(t, client, opening(&pb.WatchJobsRequestInitial{Namespace: "default", AppId: "shop2"})),
	} {
		assertStatus(t, err, codes.PermissionDenied, "identity does not match request: the caller is shop")
	}
	assertStatus(t, streamError(t, client, opening(shop("dapr.internal.default.shop2.workflow"))), codes.PermissionDenied, "another app")
	w.connect(shop("dapr.internal.default.shop.workflow"))

	w.schedule(job("a"), in("1h"))
	_, err = client.DeleteByMetadata(ctx, &pb.DeleteByMetadataRequest{Metadata: job("").Metadata(), IdPrefixMatch: new(true)})
	require.NoError(t, err)
	assert.Equal(t, []string{foreign.String()}, w.keys())
}

func TestStreamsEndWithRun(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{Address: "scheduler-0:50006"})
	client := pb.NewSchedulerClient(w.dial())
	hosts, err := client.WatchHosts(t.Context(), &pb.WatchHostsRequest{})
	require.NoError(t, err)
	list, err := hosts.Recv()
	require.NoError(t, err)
	assert.Equal(t, "scheduler-0:50006", list.GetHosts()[0].GetAddress())
	w.schedule(job("a"), in("0s"))
	stuck := w.connect(shop())

	require.NoError(t, w.stop())
	<-stuck.Context().Done()
	_, err = hosts.Recv()
	assertStatus(t, err, codes.Unavailable, "does not lead")
	assertStatus(t, w.delete(job("a")), codes.Unavailable, "does not lead")

	w.run()
	assert.Equal(t, []string{"a"}, w.connect(shop()).respondToAll(true))
}

func TestExportAndImportKeepTheProgress(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	from := start(t, newStore(), scheduler.Options{})
	var many []schedulerapi.Record
	for i := range schedulerapi.MaxPageJobs + 100 {
		many = append(many, schedulerapi.Record{Key: reminder("Cart", strconv.Itoa(i), "a"), Job: withData(max(3-i, 0) << 20)})
	}
	_, err := schedulerapi.ImportAll(ctx, from.Admin(), schedulerapi.ImportRequest{Records: many})
	require.NoError(t, err)
	from.schedule(job("tick"), &pb.Job{Schedule: new("@every 1m"), DueTime: new("30s"), Ttl: new("1h"), Repeats: new(uint32(5))})
	from.schedule(job("never"), &pb.Job{Schedule: new("@yearly"), Ttl: new("1h")})
	from.clock.Step(2 * time.Minute)
	require.Len(t, from.connect(shop()).respondToAll(true), 2)

	var exported []schedulerapi.Record
	for r, err := range schedulerapi.All(ctx, schedulerapi.NewAdminClient(from.dial()), schedulerapi.ListRequest{WithData: true}) {
		require.NoError(t, err)
		exported = append(exported, r)
	}
	to := start(t, newStore(), scheduler.Options{Clock: from.clock})
	admin := schedulerapi.NewAdminClient(to.dial())
	to.schedule(many[0].Key, in("5m"))
	imported, err := schedulerapi.ImportAll(ctx, admin, schedulerapi.ImportRequest{Records: exported})
	require.NoError(t, err)
	assert.Equal(t, schedulerapi.ImportResult{Imported: len(many) + 1, Existing: 1}, imported)
	tick, err := admin.Get(ctx, job("tick"))
	require.NoError(t, err)
	assert.Equal(t, schedulerapi.Record{
		Key: job("tick"), Job: tick.Job, Begin: at(30), Expiration: at(3630), Count: 2, LastTrigger: at(90), Next: at(150),
	}, tick)

	page, err := admin.List(ctx, schedulerapi.ListRequest{Prefix: schedulerapi.Prefix(schedulerapi.Reminder, "default", "Cart", "1")})
	require.NoError(t, err)
	require.Len(t, page.Records, 1)
	assert.Nil(t, page.Records[0].Job.GetData())
	deleted, err := admin.Delete(ctx, schedulerapi.DeleteRequest{
		Keys: []schedulerapi.Key{job("tick"), job("tick"), job("missing")}, Prefixes: []string{schedulerapi.Prefix(schedulerapi.Reminder)},
	})
	require.NoError(t, err)
	assert.Equal(t, len(many)+1, deleted)
	assert.Equal(t, []string{job("never").String()}, to.keys())
	_, err = admin.Delete(ctx, schedulerapi.DeleteRequest{Prefixes: []string{""}})
	assertStatus(t, err, codes.InvalidArgument, "empty")
}

func TestImportWithOnlyCounters(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	thrice := &pb.Job{Schedule: new("@every 1m"), Repeats: new(uint32(3))}
	records := []schedulerapi.Record{
		{Key: job("a"), Job: in("1h"), Begin: at(-10)},
		{Key: job("b"), Job: thrice, Begin: at(-10)},
		{Key: job("c"), Job: thrice, Begin: at(-500), Count: 2, LastTrigger: at(-380)},
		{Key: job("d"), Job: thrice, Begin: at(-500), Count: 3, LastTrigger: at(-320)},
		{Key: job("e"), Job: in("soon")},
	}
	_, err := w.Admin().Import(t.Context(), schedulerapi.ImportRequest{Records: records})
	assertStatus(t, err, codes.InvalidArgument, `"app||default||shop||e": dueTime`)
	assert.Empty(t, w.keys())
	imported, err := w.Admin().Import(t.Context(), schedulerapi.ImportRequest{Records: records[:4]})
	require.NoError(t, err)
	assert.Equal(t, schedulerapi.ImportResult{Imported: 3, Finished: 1}, imported)
	for i, next := range []int{-10, 50, -320} {
		assert.Equal(t, at(next), w.records()[i].Next)
	}
}
