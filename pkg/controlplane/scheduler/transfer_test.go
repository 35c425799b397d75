package scheduler_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// directConn calls a service without a network, so that it works in virtual time.
type directConn struct {
	grpc.ClientConnInterface
	services map[string]*grpc.ServiceDesc
}

func (c *directConn) RegisterService(service *grpc.ServiceDesc, _ any) {
	if c.services == nil {
		c.services = make(map[string]*grpc.ServiceDesc)
	}
	c.services[service.ServiceName] = service
}

func (c *directConn) Invoke(ctx context.Context, method string, message, response any, _ ...grpc.CallOption) error {
	for _, m := range c.services[schedulerapi.ServiceOf(method)].Methods {
		if strings.HasSuffix(method, "/"+m.MethodName) {
			result, err := m.Handler(nil, ctx, func(to any) error { proto.Merge(to.(proto.Message), message.(proto.Message)); return nil }, nil)
			if err != nil {
				return err
			}
			proto.Merge(response.(proto.Message), result.(proto.Message))
		}
	}
	return nil
}

func tryEntries[Response any](w *world, m schedulerapi.Method, req any) (Response, error) {
	var conn directConn
	w.RegisterEntries(&conn)
	return schedulerapi.Call[Response](w.t.Context(), &conn, m, req)
}

func shopWith(storeID string) stateapi.Owner {
	return stateapi.Owner{ScopedApp: schedulerapi.ScopedApp{Namespace: "default", AppID: "shop"}, StoreID: storeID}
}

func scopedShop(storeID string) stateapi.Owner {
	o := shopWith(storeID)
	o.Scoped, o.Scope = true, schedulerapi.StoreScope(storeID)
	return o
}

func (w *world) export(o stateapi.Owner) (entries []stateapi.Entry, warnings string) {
	for call := (stateapi.ListCall{Owner: o}); ; {
		page, err := tryEntries[stateapi.EntriesPage](w, schedulerapi.EntriesList, call)
		require.NoError(w.t, err)
		require.LessOrEqual(w.t, len(page.Entries), stateapi.MaxEntries)
		entries = append(entries, page.Entries...)
		warnings += strings.Join(page.Warnings, "\n")
		if call.After = page.Next; call.After == "" {
			return entries, warnings
		}
	}
}

func putOf(o stateapi.Owner, entries ...stateapi.Entry) stateapi.PutCall {
	return stateapi.PutCall{Owner: o, EntriesBatch: stateapi.EntriesBatch{Entries: entries}}
}

func (w *world) put(call stateapi.PutCall) stateapi.EntriesResult {
	result, err := tryEntries[stateapi.EntriesResult](w, schedulerapi.EntriesPut, call)
	require.NoError(w.t, err)
	return result
}

func (w *world) switched(call stateapi.BindCall) bool {
	binding, err := tryEntries[stateapi.Binding](w, schedulerapi.EntriesBind, call)
	require.NoError(w.t, err)
	return binding.Switched
}

func byMail(key schedulerapi.Key) schedulerapi.Key {
	key.AppID = "mail"
	return key
}

func TestAnExportHasTheEntriesOfOneAppAndStore(t *testing.T) {
	source := start(t, newStore(), scheduler.Options{Notes: &memoryNotes{values: map[string]string{
		"host-v1/actorreminder||default||Cart.store-aaaaaaaa||": "shop", "host-v1/actorreminder||default||Inbox||": "mail",
	}}})
	for _, key := range []schedulerapi.Key{
		job("report"), byMail(reminder("Cart.store-aaaaaaaa", "1", "r")), reminder("Unhosted.store-aaaaaaaa", "1", "r"),
		reminder("dapr.internal.default.shop.delayed", "1", "r"), reminder("dapr.internal.default.shop.store-aaaaaaaa.future", "1", "r"),

		byMail(job("digest")), reminder("Cart", "2", "r"), reminder("Inbox", "1", "r"), byMail(reminder("Unknown", "1", "r")),
		byMail(reminder("dapr.internal.default.mail.workflow", "1", "r")),
	} {
		source.schedule(key, in("1h"))
	}
	entries, warnings := source.export(scopedShop("aaaaaaaa"))
	require.Regexp(t, `^.*"Inbox".*"mail".*\n.*"Unknown".*\n.*other actor stores.*$`, warnings)

	target := start(t, newStore(), scheduler.Options{})
	moved := scopedShop("bbbbbbbb")
	moved.Namespace = "prod"
	target.put(putOf(moved, entries...))
	require.Equal(t, []string{
		"actorreminder||prod||Cart.store-bbbbbbbb||1||r", "actorreminder||prod||Unhosted.store-bbbbbbbb||1||r",
		"actorreminder||prod||dapr.internal.prod.shop.delayed||1||r", "actorreminder||prod||dapr.internal.prod.shop.store-bbbbbbbb.future||1||r",
		"app||prod||shop||report",
	}, target.keys())
}

func TestAnExportLearnsWhetherTheRemindersBelongToAnotherStore(t *testing.T) {
	unknown := func(w *world, o stateapi.Owner) bool {
		page, err := tryEntries[stateapi.EntriesPage](w, schedulerapi.EntriesList, stateapi.ListCall{Owner: o})
		require.NoError(t, err)
		return page.UnknownStore
	}
	w := start(t, newStore(), scheduler.Options{Notes: &memoryNotes{values: map[string]string{}}})
	w.schedule(reminder("Inbox", "1", "r"), in("1h"))
	w.switched(stateapi.BindCall{Owner: shopWith("cccccccc")})
	require.False(t, unknown(w, shopWith("cccccccc")))
	require.True(t, unknown(w, shopWith("dddddddd")))
}

func TestAnExportHasEachEntryOnce(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	for i := range 1100 {
		w.schedule(job(strconv.Itoa(i)), in("1h"))
		w.schedule(reminder("Cart", strconv.Itoa(i), "r"), in("1h"))
	}
	entries, _ := w.export(shopWith(""))
	require.Len(t, entries, 2200)
}

func TestAnImportKeepsProgressAndCanBeRepeated(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	entry := stateapi.Entry{
		Key: schedulerapi.Key{Name: "report"}, Begin: epoch.Add(-2 * time.Hour), Expiration: epoch.Add(9 * time.Hour), Count: 2, Next: epoch.Add(time.Minute),
		Job: &pb.Job{Schedule: new("@every 1h"), Repeats: new(uint32(5)), FailurePolicy: constant(time.Minute, nil)},
	}
	schedulerapi.SetWorkflow(entry.Job, "1 skip order")
	check := putOf(shopWith(""), entry)
	check.CompareOnly = true
	require.Equal(t, stateapi.EntriesResult{Missing: []string{`job "report"`}}, w.put(check))
	require.Equal(t, stateapi.EntriesResult{Written: 1}, w.put(putOf(shopWith(""), entry)))

	earlier, other := entry, entry
	earlier.Count = 1
	other.Job = in("1h")
	require.Equal(t, stateapi.EntriesResult{Equal: 2, Differing: []string{`job "report"`}}, w.put(putOf(shopWith(""), entry, earlier, other)))
	stored, _ := w.export(shopWith(""))
	require.True(t, proto.Equal(entry.Job, stored[0].Job))
	stored[0].Job = entry.Job
	require.Equal(t, entry, stored[0])

	restore := putOf(shopWith(""), earlier)
	restore.Overwrite = true
	require.Equal(t, 1, w.put(restore).Written)
	require.EqualValues(t, 1, w.records()[0].Count)
}

func TestAnAppImportsOnlyItsOwnEntries(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{GuardReminders: true, Authorize: func(_ context.Context, namespace, _ string) error {
		if namespace != "default" {
			return errors.New("another certificate")
		}
		return nil
	}})
	w.schedule(byMail(reminder("Inbox", "1", "r")), in("1h"))
	foreign, renamed := shopWith(""), shopWith("")
	foreign.Namespace = "bank"
	renamed.Scope = "ping"
	for _, m := range []schedulerapi.Method{schedulerapi.EntriesList, schedulerapi.EntriesPut, schedulerapi.EntriesDelete, schedulerapi.EntriesBind, schedulerapi.EntriesOrigin} {
		_, err := tryEntries[any](w, m, foreign)
		assertStatus(t, err, codes.PermissionDenied, "another certificate")
	}
	entry := func(key schedulerapi.Key) stateapi.Entry { return stateapi.Entry{Key: key, Job: in("2h")} }
	for text, call := range map[string]stateapi.PutCall{
		"another app has registered it": putOf(shopWith(""), entry(reminder("Inbox", "1", "r"))),
		"one of another app":            putOf(renamed, entry(reminder("dapr.internal.workflow", "1", "r"))),
		`job "a/b": the name`:           putOf(shopWith(""), entry(job("valid")), entry(job("a/b"))),
	} {
		call.Overwrite = true
		_, err := tryEntries[any](w, schedulerapi.EntriesPut, call)
		require.ErrorContains(t, err, text)
	}
	require.Len(t, w.keys(), 1)
}

func TestASwitchOfTheStoreIsReportedUntilItIsSettled(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{Notes: &memoryNotes{values: map[string]string{}}})
	on := func(storeID string) bool { return w.switched(stateapi.BindCall{Owner: shopWith(storeID)}) }
	for _, key := range []schedulerapi.Key{job("report"), reminder("dapr.internal.default.shop.delayed", "1", "r"), byMail(reminder("Inbox", "1", "r"))} {
		w.schedule(key, in("1h"))
	}
	require.False(t, on("a"))
	require.False(t, on("b"), "nothing belongs to the first store")
	timer := reminder("dapr.internal.default.shop.workflow", "1", "timer")
	w.schedule(timer, in("1h"))
	require.True(t, on("c"))
	require.False(t, on("b"))
	require.True(t, on("c"))
	require.NoError(t, w.delete(timer))
	require.True(t, on("c"), "the timer has fired against the wrong store")
	require.False(t, w.switched(stateapi.BindCall{Owner: shopWith("c"), Accepted: true}))
	require.False(t, on("c"))

	w.schedule(timer, in("1h"))
	require.True(t, w.switched(stateapi.BindCall{Owner: scopedShop("dddddddd")}))
	require.False(t, w.switched(stateapi.BindCall{Owner: scopedShop("dddddddd"), Accepted: true}))
	require.False(t, w.switched(stateapi.BindCall{Owner: scopedShop("dddddddd")}))
}

func TestAnImportWakesOnlyItsApp(t *testing.T) {
	withNewData(t, func(t *testing.T, w *world, created time.Time) {
		t.Helper()
		w.Recovered(t.Context(), "default", "shop", created)
		w.Recovered(t.Context(), "default", "mail", created)
		w.switched(stateapi.BindCall{Owner: shopWith("a"), Imported: true})
		imported := time.Now()
		require.True(t, w.state("shop").Active)
		w.restartAfter(0)
		w.Recovered(t.Context(), "default", "shop", created)
		require.True(t, w.state("shop").Active)
		require.Zero(t, w.state("mail"))
		w.Recovered(t.Context(), "default", "shop", imported)
		w.restartAfter(0)
		require.Zero(t, w.state("shop"))

		w.schedule(reminder("Cart", "1", "r"), in("1000h"))
		require.True(t, w.switched(stateapi.BindCall{Owner: shopWith("b")}))
		require.False(t, w.state("shop").Active)
		require.False(t, w.switched(stateapi.BindCall{Owner: shopWith("a")}))
		require.True(t, w.state("shop").Active, "a return to the former store recovers like an import")
	})
}
