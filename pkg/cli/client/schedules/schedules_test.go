package schedules_test

import (
	"bytes"
	"context"
	"encoding/gob"
	"slices"
	"strings"
	"testing"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

var keysByName = map[string]string{
	"app/shop/tidy":           "app||ns||shop||tidy",
	"app/shop2/a||b":          "app||ns||shop2||a||b",
	"actor/Cart/ann/expire":   "actorreminder||ns||Cart||ann||expire",
	"actor/Cart/anna/expire":  "actorreminder||ns||Cart||anna||expire",
	"actor/Cart2/a|b/expire":  `actorreminder||ns||Cart2||a\7cb||expire`,
	"workflow/shop/w/timer-0": "actorreminder||ns||dapr.internal.ns.shop.workflow||w||timer-0",
	"activity/shop/w::0::1":   "actorreminder||ns||dapr.internal.ns.shop.activity||w::0::1||run-activity",
	"activity/shop/w2::0::1":  "actorreminder||ns||dapr.internal.ns.shop.activity||w2::0::1||run-activity",
}

func TestNames(t *testing.T) {
	for name, text := range keysByName {
		key, err := schedules.ParseName("ns", name)
		require.NoError(t, err)
		require.Equal(t, text, key.String())
		require.Equal(t, name, schedules.Name(key))
	}
	for _, name := range []string{"", "tidy", "app/shop", "app/shop/a/b", "app//tidy", "actor/Cart/ann", "actor/Cart/ann/", "activity/shop", "app/shop/a\n"} {
		_, err := schedules.ParseName("ns", name)
		require.ErrorContains(t, err, "is not the name of a job", name)
	}
}

func TestFilters(t *testing.T) {
	for filter, want := range map[string]string{
		"app":             "app/shop/tidy app/shop2/a||b",
		"app/shop":        "app/shop/tidy",
		"actor/Cart":      "actor/Cart/ann/expire actor/Cart/anna/expire",
		"actor/Cart/ann":  "actor/Cart/ann/expire",
		"actor/Cart2/a|b": "actor/Cart2/a|b/expire",
		"workflow":        "activity/shop/w2::0::1 activity/shop/w::0::1 workflow/shop/w/timer-0",
		"workflow/shop":   "activity/shop/w2::0::1 activity/shop/w::0::1 workflow/shop/w/timer-0",
		"workflow/shop/w": "activity/shop/w::0::1 workflow/shop/w/timer-0",
		"workflow/sho":    "",
	} {
		require.Equal(t, want, strings.Join(selected(t, "ns", filter), " "), filter)
	}
	require.Len(t, selected(t, "ns", "all"), len(keysByName))
	require.Empty(t, selected(t, "n", "all"))
	for _, filter := range []string{"", "app/", "actor", "actor/Cart/", "all/shop", "app/shop/tidy", "workflow/a/b/c"} {
		_, err := schedules.Prefixes("ns", filter)
		require.ErrorContains(t, err, "is not a filter", filter)
	}
}

func selected(t *testing.T, namespace, filter string) (names []string) {
	t.Helper()
	prefixes, err := schedules.Prefixes(namespace, filter)
	require.NoError(t, err)
	for name, key := range keysByName {
		if slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(key, p) }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// version1 is a file that users may have, so it must stay readable.
const version1 = `{"format":"dapr-scheduler-export","version":1}
{"record":{"key":{"namespace":"default","appID":"shop","name":"tidy"},"begin":"2026-01-02T03:04:05Z","count":2,"job":"CgZAZGFpbHk="}}
{"total":1}
`

func TestReadOurs(t *testing.T) {
	backup, err := schedules.Read(strings.NewReader(version1))
	require.NoError(t, err)
	require.Len(t, backup.Records, 1)
	r := backup.Records[0]
	require.Equal(t, []any{"app/shop/tidy", "@daily", uint32(2), begin}, []any{schedules.Name(r.Key), r.Job.GetSchedule(), r.Count, r.Begin})

	wide := "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(version1, "\n", "\r\n"), ""), "\x00") + "\x00"
	for _, text := range []string{"\ufeff" + version1, wide, "\r\n  " + version1} {
		recoded, err := schedules.Read(strings.NewReader(text))
		require.NoError(t, err)
		require.Equal(t, r.Key, recoded.Records[0].Key)
	}

	for n := range len(version1) - 1 {
		_, err := schedules.Read(strings.NewReader(version1[:n]))
		require.Error(t, err, "a file that is cut off after %d bytes", n)
	}
	for text, want := range map[string]string{
		strings.Replace(version1, `"version":1`, `"version":2`, 1): "use a newer dapr",
		strings.Replace(version1, `"total":1`, `"total":2`, 1):     "line 3 must be the last one",
		strings.Replace(version1, `"count":2`, `"count":-2`, 1):    "line 2 is damaged",
		strings.Replace(version1, "tidy", "caf\xe9", 1):            "save the file as UTF-8",
		version1 + version1: "line 3 must be the last one",
		`{"jobs":[]}`:       "not a file that",
		"jobs: []":          "not a file that",
	} {
		_, err := schedules.Read(strings.NewReader(text))
		require.ErrorContains(t, err, want)
	}
}

var begin = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// message encodes protobuf: the values fill the fields 1, 2, 3 and so on, and nil leaves one out.
func message(tb testing.TB, values ...any) (b []byte) {
	tb.Helper()
	for i, value := range values {
		number := protowire.Number(i + 1)
		if at, ok := value.(time.Time); ok {
			value = timestamppb.New(at)
		}
		switch v := value.(type) {
		case int:
			b = protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), uint64(v))
		case string:
			b = protowire.AppendString(protowire.AppendTag(b, number, protowire.BytesType), v)
		case []byte:
			b = protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), v)
		case proto.Message:
			encoded, err := proto.Marshal(v)
			require.NoError(tb, err)
			b = protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), encoded)
		}
	}
	return b
}

func packed(tb testing.TB, m proto.Message) *anypb.Any {
	tb.Helper()
	a, err := anypb.New(m)
	require.NoError(tb, err)
	return a
}

var (
	reminderKey = schedulerapi.Key{Namespace: "shop", AppID: "carts", ActorType: "Cart", ActorID: "a||b", Name: "c||d"}
	jobKey      = func(name string) schedulerapi.Key {
		return schedulerapi.Key{Namespace: "default", AppID: "shop", Name: name}
	}
)

// daprsExport follows the proto files of go-etcd-cron.
func daprsExport(tb testing.TB) []byte {
	tb.Helper()
	type ExportFile struct{ Jobs, Counters map[string][]byte }
	const reminder, app = "actorreminder||shop||Cart||a||b||c||d", "app||default||shop||"
	owner := packed(tb, jobKey("").Metadata())
	policy := message(tb, nil, message(tb, durationpb.New(time.Minute), 7))
	var file bytes.Buffer
	require.NoError(tb, gob.NewEncoder(&file).Encode(ExportFile{
		Jobs: map[string][]byte{
			"dapr/jobs/" + reminder: message(tb, 1<<40, nil, begin, begin.Add(time.Hour), message(tb,
				"@every 1m", "10s", "1h", 5, packed(tb, reminderKey.Metadata()), packed(tb, wrapperspb.Bytes([]byte(`{"n":1}`))), policy, "a newer field")),
			"dapr/jobs/" + app + "replaced": message(tb, 2, begin, nil, nil, message(tb, "@daily", nil, nil, nil, owner)),
			"dapr/jobs/" + app + "retried":  message(tb, 3, nil, begin, nil, message(tb, nil, "0s", nil, nil, owner)),
			"dapr/jobs/" + app + "broken":   {0xff},
			"dapr/jobs/app||other||shop||x": message(tb, 4, begin, nil, nil, message(tb, "@daily", nil, nil, nil, owner)),
		},
		Counters: map[string][]byte{
			"dapr/counters/" + reminder:         message(tb, 1<<40, 2, begin.Add(time.Minute)),
			"dapr/counters/" + app + "replaced": message(tb, 1, 9, begin),
			"dapr/counters/" + app + "retried":  message(tb, 3, nil, begin, 2),
			"dapr/counters/" + app + "deleted":  message(tb, 5, 1, begin),
		},
	}))
	return file.Bytes()
}

func TestReadDaprs(t *testing.T) {
	file := daprsExport(t)
	backup, err := schedules.Read(bytes.NewReader(file))
	require.NoError(t, err)
	want := []schedulerapi.Record{
		{Key: reminderKey, Begin: begin, Expiration: begin.Add(time.Hour), Count: 2, LastTrigger: begin.Add(time.Minute), Job: &schedulerv1.Job{
			Schedule: new("@every 1m"), DueTime: new("10s"), Ttl: new("1h"), Repeats: new(uint32(5)), Data: packed(t, wrapperspb.Bytes([]byte(`{"n":1}`))),
			FailurePolicy: &commonv1.JobFailurePolicy{Policy: &commonv1.JobFailurePolicy_Constant{
				Constant: &commonv1.JobFailurePolicyConstant{Interval: durationpb.New(time.Minute), MaxRetries: new(uint32(7))},
			}},
		}},
		{Key: jobKey("replaced"), Begin: begin, Job: &schedulerv1.Job{Schedule: new("@daily")}},
		{Key: jobKey("retried"), Begin: begin, Next: begin, Attempts: 2, Job: &schedulerv1.Job{DueTime: new("0s")}},
	}
	require.Len(t, backup.Records, len(want))
	for i, got := range backup.Records {
		require.True(t, proto.Equal(want[i].Job, got.Job), "%v", got.Job)
		got.Job = want[i].Job
		require.Equal(t, want[i], got)
	}
	require.Len(t, backup.Unreadable, 2)
	require.ErrorContains(t, backup.Unreadable[0], `job "app||default||shop||broken": its value is damaged`)
	require.ErrorContains(t, backup.Unreadable[1], "name different apps")

	_, err = schedules.Read(bytes.NewReader(file[:len(file)-1]))
	require.ErrorContains(t, err, "damaged")
}

func FuzzRead(f *testing.F) {
	f.Add([]byte(version1))
	f.Add(daprsExport(f))
	f.Fuzz(func(t *testing.T, file []byte) {
		backup, _ := schedules.Read(bytes.NewReader(file))
		for _, r := range backup.Records {
			require.NotNil(t, r.Job)
		}
	})
}

func FuzzParseName(f *testing.F) {
	for name := range keysByName {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if key, err := schedules.ParseName("ns", name); err == nil {
			again, err := schedules.ParseName("ns", schedules.Name(key))
			require.NoError(t, err)
			require.Equal(t, key, again)
		}
	})
}

// damaged is a scheduler that can read none of its jobs.
type damaged struct{ schedulerapi.Admin }

func (damaged) List(context.Context, schedulerapi.ListRequest) (schedulerapi.Page, error) {
	return schedulerapi.Page{Damaged: []string{keysByName["app/shop/tidy"], "other"}}, nil
}

func TestListsAndExportsWarnOfDamagedJobs(t *testing.T) {
	var warnings []string
	s := schedules.Of(damaged{}).WithWarnings(func(text string) { warnings = append(warnings, text) })
	_, err := s.List(t.Context(), "ns", schedules.App)
	require.NoError(t, err)
	_, err = s.Export(t.Context(), new(bytes.Buffer))
	require.NoError(t, err)
	_, err = s.ExportForDapr(t.Context(), new(bytes.Buffer))
	require.NoError(t, err)
	require.Equal(t, slices.Repeat([]string{
		`Left out: the job "app/shop/tidy" in namespace "ns" is damaged; schedule it again, or delete it`,
		`Left out: the scheduler's storage has the key "other", which is not that of a job`,
	}, 3), warnings)
}
