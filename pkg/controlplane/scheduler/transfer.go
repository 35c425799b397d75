package scheduler

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// maxStoreName limits the ID and the scope of a store, in bytes.
const maxStoreName = 64

// RegisterEntries adds the service through which an app's sidecars export and import its jobs and reminders, and
// a project's backup those of its namespace.
// Options.Authorize and Options.GuardReminders apply to it.
func (s *Scheduler) RegisterEntries(server grpc.ServiceRegistrar) {
	schedulerapi.Register(server,
		schedulerapi.Unary(schedulerapi.EntriesList, s.listEntries),
		schedulerapi.Unary(schedulerapi.EntriesPut, s.putEntries),
		schedulerapi.Unary(schedulerapi.EntriesDelete, s.deleteEntries),
		schedulerapi.Unary(schedulerapi.EntriesBind, s.bindStore),
		schedulerapi.Unary(schedulerapi.EntriesOrigin, s.origin),
	)
	s.registerCaptures(server)
}

// appEntries are the jobs and reminders as one app sees them with one actor store.
type appEntries struct {
	stateapi.Owner
	engine *engine
	// ofAllApps says that the caller also lists the entries of the namespace's other apps.
	ofAllApps bool
}

func (s *Scheduler) entriesOf(ctx context.Context, o stateapi.Owner) (appEntries, error) {
	caller := o.AppID
	if o.AppID != "" && s.allows(ctx, o.Namespace, backupapi.AppID) == nil {
		caller = backupapi.AppID
	}
	if err := s.authorize(ctx, o.Namespace, caller); err != nil {
		return appEntries{}, err
	}
	if err := storeNoteKey(o).Validate(); err != nil {
		return appEntries{}, status.Error(codes.InvalidArgument, err.Error())
	}
	if max(len(o.StoreID), len(o.Scope)) > maxStoreName {
		return appEntries{}, status.Errorf(codes.InvalidArgument, "the ID and the scope of a store have at most %d bytes", maxStoreName)
	}
	e, err := s.serving(ctx)
	return appEntries{Owner: o, engine: e}, err
}

// typeOwner says whom the reminders of an actor type belong to.
type typeOwner struct {
	// neutral is the type as a stateapi.Entry has it.
	neutral string
	// appID is the app that has last hosted the type. It is empty if no app has since the scheduler's data was created.
	appID string
	scope string
}

const neutralDelayed = reservedactor.Prefix + reservedactor.Delayed

func (a appEntries) ownerOf(routeKey string) typeOwner {
	t := typeOwner{neutral: partsOf(routeKey).ActorType}
	if a.Scoped {
		t.neutral, t.scope = schedulerapi.CutScope(t.neutral)
	}
	if appID, kind, ok := reservedactor.Split(a.Namespace, t.neutral); ok {
		t.appID = appID
		t.neutral = reservedactor.Prefix + kind
		return t
	}
	a.engine.mu.Lock()
	defer a.engine.mu.Unlock()
	t.appID = a.engine.hostApps.ids[a.Namespace][routeKey]
	return t
}

// owns reports whether a reminder of a type is the app's, in any of its stores.
func (a appEntries) owns(t typeOwner, job *entry) bool {
	return t.appID == a.AppID || t.appID == "" && job.definition().appID == a.AppID
}

// selects reports whether an export has a reminder. If the user might expect it there, warning says why it is not.
func (a appEntries) selects(t typeOwner, job *entry) (selected bool, warning string) {
	owned := a.owns(t, job)
	switch {
	case owned && (t.scope == a.Scope || t.neutral == neutralDelayed):
		return true, ""
	case owned:
		return false, "" // listEntries warns, unless an import has moved the other store's data
	case a.ofAllApps:
		return false, ""
	case t.appID == "":
		return false, fmt.Sprintf("the reminders that other apps have registered for the actor type %q are left out, because the "+
			"scheduler knows no host of the type; if this app hosts it, run the app once and export again", t.neutral)
	case job.definition().appID == a.AppID:
		return false, fmt.Sprintf("the reminders of the actor type %q are left out, because the app %q has hosted it last; export that app too", t.neutral, t.appID)
	}
	return false, ""
}

func (s *Scheduler) listEntries(ctx context.Context, call stateapi.ListCall) (stateapi.EntriesPage, error) {
	a, err := s.entriesOf(ctx, call.Owner)
	if err != nil {
		return stateapi.EntriesPage{}, err
	}
	page := a.list(a.engine.scan, call.After)
	if call.After != "" {
		return page, nil
	}
	if call.Export {
		page.SchedulerID = a.engine.dataID(ctx)
	}
	for _, prefix := range a.prefixes() {
		if len(a.engine.unreadableKeys(prefix)) > 0 {
			page.Warnings = append(page.Warnings, fmt.Sprintf("the damaged entries below %s are left out; \"dapr scheduler list\" names them", prefix))
		}
	}
	note, err := a.readStoreNote(ctx)
	switch {
	case !a.switched(note):
	case a.Scoped:
		page.Warnings = append(page.Warnings, "the timers and reminders that the app has with other actor stores are left out")
	default:
		page.UnknownStore = true
		page.Warnings = append(page.Warnings, "the app's timers and reminders belong to another actor store than the exported one")
	}
	return page, err
}

// prefixes returns where the app's entries can be, in the order of the keys.
func (a appEntries) prefixes() []string {
	return []string{schedulerapi.Prefix(schedulerapi.Reminder, a.Namespace), appKey{a.Namespace, a.AppID}.prefix()}
}

func (a appEntries) list(scan func(prefix, after string) iter.Seq[*entry], after string) (page stateapi.EntriesPage) {
	warn := func(text string) {
		if text != "" && len(page.Warnings) < stateapi.MaxEntries && !slices.Contains(page.Warnings, text) {
			page.Warnings = append(page.Warnings, text)
		}
	}
	var owner typeOwner
	var routeKey string
	size := 0
	for _, prefix := range a.prefixes() {
		for job := range scan(prefix, after) {
			if job.routeKey() != routeKey {
				routeKey = job.routeKey()
				owner = a.ownerOf(routeKey)
			}
			if owner.neutral != "" { // a job has no actor type
				if selected, warning := a.selects(owner, job); !selected {
					warn(warning)
					continue
				}
			}
			r, err := job.record()
			if err != nil {
				warn(fmt.Sprintf("the damaged entry %q is left out", job.key))
				continue
			}
			r.Key = schedulerapi.Key{ActorType: owner.neutral, ActorID: r.Key.ActorID, Name: r.Key.Name}
			page.Entries = append(page.Entries, r)
			size += job.size()
			// A page ends only with one of the app's own entries, so that Next reveals no key of another app.
			if len(page.Entries) == stateapi.MaxEntries || size >= stateapi.MaxEntriesSize {
				page.Next = job.key
				return page
			}
		}
	}
	return page
}

// bind turns the key of a stateapi.Entry into one of this app and store.
func (a appEntries) bind(key schedulerapi.Key) (schedulerapi.Key, error) {
	key.Namespace, key.AppID = a.Namespace, a.AppID
	hasScope := key.ActorType != "" && key.ActorType != neutralDelayed
	if kind, reserved := strings.CutPrefix(key.ActorType, reservedactor.Prefix); reserved {
		key.ActorType = reservedactor.Type(a.Namespace, a.AppID, kind)
	}
	if hasScope {
		key.ActorType = schedulerapi.AddScope(key.ActorType, a.Scope)
	}
	if reservedactor.IsForeign(a.Namespace, a.AppID, key.ActorType) {
		return key, errors.New("the scope turns the actor type into one of another app")
	}
	return key, nil
}

// putEntries stores nothing if one of the entries is invalid. The namespace's quota applies, because any app can call it.
func (s *Scheduler) putEntries(ctx context.Context, call stateapi.PutCall) (result stateapi.EntriesResult, _ error) {
	a, err := s.entriesOf(ctx, call.Owner)
	if err != nil {
		return result, err
	}
	if len(call.Entries) > stateapi.MaxEntries {
		return result, status.Errorf(codes.InvalidArgument, "one request can have at most %d entries", stateapi.MaxEntries)
	}
	now := a.engine.clock.Now()
	replaces := call.Overwrite && !call.CompareOnly
	var writes []*write
	for _, r := range call.Entries {
		name := stateapi.DescribeEntry(r.Key)
		var job *entry
		if r.Key, err = a.bind(r.Key); err == nil {
			job, err = entryOf(r, now)
		}
		if err != nil {
			return result, status.Errorf(codes.InvalidArgument, "%s: %v", name, err)
		}
		if job == nil {
			result.Equal++
			continue
		}
		stored, found := a.engine.get(job.key)
		isForeign := found && stored.definition().appID != a.AppID && a.ownerOf(job.routeKey()).appID != a.AppID
		if isForeign && s.options.GuardReminders {
			return result, status.Errorf(codes.PermissionDenied, "%s: another app has registered it, and %q does not host the actor type", name, a.AppID)
		}
		switch {
		case found && standsFor(&stored, job, replaces):
			result.Equal++
		case found && !replaces:
			result.Differing = append(result.Differing, name)
		case !call.CompareOnly:
			writes = append(writes, &write{key: job.key, job: job, overwrite: replaces})
		case job.definition().expired(instantOf(now)): // the scheduler may have removed it since the write
			result.Equal++
		default:
			result.Missing = append(result.Missing, name)
		}
	}
	result.Written = len(writes)
	return result, a.engine.commitAll(ctx, writes)
}

// commitAll returns the first error of any write.
func (e *engine) commitAll(ctx context.Context, writes []*write) error {
	if err := e.commit(ctx, writes...); err != nil {
		return err
	}
	for _, w := range writes {
		if errors.Is(w.err, errExists) {
			return status.Errorf(codes.Aborted, "%q was created during the import; stop the app, and import again", w.key)
		}
		if w.err != nil {
			return w.err
		}
	}
	return nil
}

// standsFor reports whether a stored job is an imported one. Unless exactly is set, the stored job may have fired since.
func standsFor(stored, imported *entry, exactly bool) bool {
	s, storedErr := stored.record()
	i, importedErr := imported.record()
	if storedErr != nil || importedErr != nil {
		return false
	}
	sameTimes := s.Begin.Equal(i.Begin) && s.Expiration.Equal(i.Expiration)
	sameProgress := s.Count == i.Count || s.Count > i.Count && !exactly
	return sameTimes && sameProgress && s.ConcurrencyKey == i.ConcurrencyKey && proto.Equal(s.Job, i.Job)
}
