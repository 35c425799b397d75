package doctor

import (
	"context"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const reencryptFix = `run "dapr state reencrypt" for the app`

func hasEncryptionKey(c *resource.Component) bool {
	return slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return strings.EqualFold(p.Name, "primaryEncryptionKey") })
}

// checkEncryption says which encryption keys the rows of the running apps need.
func checkEncryption(ctx context.Context, m *Machine) ([]Finding, error) {
	if !slices.ContainsFunc(m.components(), hasEncryptionKey) {
		return nil, nil
	}
	running, err := sidecars.Finder{Layout: m.Layout, Token: m.Getenv("DAPR_API_TOKEN"), KeepEnded: true}.List(ctx, "")
	if err != nil {
		return nil, err
	}
	return askForKeys(ctx, running), nil
}

// checkClusterEncryption is checkEncryption for the pods that can have a component with a key.
func checkClusterEncryption(ctx context.Context, s *snapshot) ([]Finding, error) {
	components, _, err := load[*resource.Component](ctx, s, kubernetes.Components) // checkClusterResources reports the mistakes
	if err != nil {
		return nil, err
	}
	components = slices.DeleteFunc(components, func(c *resource.Component) bool { return !hasEncryptionKey(c) })
	if len(components) == 0 {
		return []Finding{okay("no Component has an encryption key to check")}, nil
	}
	running, err := s.finder().List(ctx, s.apps)
	if err != nil {
		return nil, err
	}
	return askForKeys(ctx, slices.DeleteFunc(running, func(one sidecars.Sidecar) bool {
		hasKey := slices.ContainsFunc(components, func(c *resource.Component) bool { return c.Namespace() == one.Namespace && c.Head().InScope(one.AppID) })
		return !hasKey || !one.Pod.Running() || one.Pod.Ending()
	})), nil
}

// askForKeys lets one replica of each app read its rows, and compares the keys of all.
func askForKeys(ctx context.Context, running sidecars.Set) (found []Finding) {
	if len(running) == 0 {
		return []Finding{unchecked("encryption", info("encryption keys are not checked, because no app with one is running"))}
	}
	sameApp := func(a sidecars.Sidecar) func(sidecars.Sidecar) bool {
		return func(b sidecars.Sidecar) bool { return a.AppID == b.AppID && a.Namespace == b.Namespace }
	}
	var readers, others sidecars.Set
	// A replica that is not ready may not have opened its store, so it reads only if there is no other.
	slices.SortStableFunc(running, readyFirst)
	for _, s := range running {
		if slices.ContainsFunc(readers, sameApp(s)) {
			others = append(others, s)
		} else {
			readers = append(readers, s)
		}
	}
	ask := func(set sidecars.Set, count bool) [][]stateapi.StoreKeys {
		all, errs := sidecars.AskEach(ctx, set, func(c sidecarapi.Client) ([]stateapi.StoreKeys, error) { return c.KeyUsage(ctx, count) })
		for i, s := range set {
			isStarting := s.Pod.Running() && !s.Pod.Ready()
			switch {
			case len(all[i]) > 0:
			case errs[i] != nil, isStarting:
				all[i] = nil
			default:
				all[i] = []stateapi.StoreKeys{} // It is known to have no key.
			}
		}
		for _, e := range slices.DeleteFunc(errs, func(err error) bool { return err == nil }) {
			found = append(found, unchecked("encryption", info("encryption keys are not checked in the %v", e)).WithEffect("it may need a key that the others do not").
				WithFix("keep all keys. The check needs a current sidecar, its API token, and the state API"))
		}
		return all
	}
	ofOthers := ask(others, false)
	for i, stores := range ask(readers, true) {
		var replicas [][]stateapi.StoreKeys
		for j, other := range others {
			if sameApp(readers[i])(other) {
				replicas = append(replicas, ofOthers[j])
			}
		}
		for _, store := range stores {
			found = append(found, keyFindings(readers[i].Namespace+"/"+readers[i].AppID, store, replicas)...)
		}
	}
	return found
}

func readyFirst(a, b sidecars.Sidecar) int {
	switch {
	case a.Pod.Ready() == b.Pod.Ready():
		return 0
	case a.Pod.Ready():
		return -1
	}
	return 1
}

// keyFindings describes one store of an app. replicas has the stores of each other replica, and nil for one that
// could not tell them.
func keyFindings(app string, s stateapi.StoreKeys, replicas [][]stateapi.StoreKeys) (found []Finding) {
	where := "the store " + s.Name + " of " + app
	if s.ActorsInClear {
		found = append(found, warn("%s has an encryption key, but keeps actor state and workflow histories in clear text", where).
			WithFix(`set encryptActorState to "true" in the component, or to "false" if that is intended`))
	}
	disagreement := compareReplicas(where, s, replicas)
	found = append(found, disagreement...)
	if s.Count == nil {
		return append(found, unchecked("encryption", info("the rows of %s are not checked, because listing them is expensive or the sidecar is older", where)))
	}
	found = append(found, unreadableFindings(where, s)...)
	if len(disagreement) > 0 {
		return found
	}
	for i, key := range s.Keys {
		first := slices.IndexFunc(s.Keys, func(k stateapi.KeyUsage) bool { return k.ID == key.ID })
		rows := quantity.Count(key.Rows, "row")
		switch {
		case i == 0 || key.Setting == "":
		case first < i: // The rows of a key count for its first setting.
			found = append(found, info("in %s, %s is the same key as %s (ID %s)", where, key.Setting, s.Keys[first].Setting, key.ID))
		case key.Rows > 0:
			found = append(found, info("%s still needs %s (ID %s) for %s, such as %s", where, key.Setting, key.ID, rows, key.Example).WithFix(reencryptFix))
		case s.Count.Complete:
			found = append(found, info("no row in %s needs %s (ID %s)", where, key.Setting, key.ID).
				WithFix("remove the key unless another app needs it or it is your next primary key. Keep a copy for older exports and backups"))
		}
	}
	switch read := quantity.Count(s.Count.Rows, "row"); {
	case s.Count.Error != "":
		return append(found, unchecked("encryption", warn("it is unknown which keys %s needs: %s", where, s.Count.Error)).
			WithFix(`keep all keys until "dapr state reencrypt" has succeeded for the app`))
	case !s.Count.Complete:
		return append(found, unchecked("encryption", info("it is not yet known which keys %s needs: its sidecar has read %s, and goes on", where, read)).
			WithFix(`run "dapr doctor" again in a few minutes`))
	case s.Count.Clear > 0:
		found = append(found, info("%s has %s of actors or workflows in clear text", where, quantity.Count(s.Count.Clear, "row")).
			WithEffect("earlier rows stay so until they are written again or purged").WithFix(reencryptFix))
	case s.Count.Remaining == nil:
	case s.Count.Remaining.Rows > 0:
		left := s.Count.Remaining
		found = append(found, info("%s still has %s in the format of encryptActorState, such as %s", where, quantity.Count(left.Rows, "row"), left.Example).
			WithEffect("Dapr and sidecars without this setting cannot read such rows, or purge their instances").
			WithFix("before a rollback, "+reencryptFix))
	default:
		found = append(found, okay("%s has no encrypted row of an actor or a workflow", where))
	}
	return append(found, okay("%s writes with the key with the ID %s, which encrypts %s", where, s.Keys[0].ID, quantity.Count(s.Keys[0].Rows, "row")))
}

// compareReplicas returns a finding unless all other replicas are known to have the primary key of s.
func compareReplicas(where string, s stateapi.StoreKeys, replicas [][]stateapi.StoreKeys) []Finding {
	const fix = `wait until all have reloaded the component, or restart them, and run "dapr doctor" again`
	for _, stores := range replicas {
		switch other, ok := stateapi.FindStoreKeys(stores, s.Name); {
		case stores == nil:
			return []Finding{unchecked("encryption", info("not all replicas report a key for %s", where)).WithEffect("all keys may be needed").WithFix(fix)}
		case !ok:
			return []Finding{warn("not all replicas report a key for %s", where).WithEffect("all keys may be needed").WithFix(fix)}
		case other.Keys[0].ID != s.Keys[0].ID:
			return []Finding{warn("the replicas write to %s with different keys", where).WithEffect("both keys are needed").WithFix(fix)}
		}
	}
	return nil
}

// unreadableFindings describes the rows that the app cannot read.
func unreadableFindings(where string, s stateapi.StoreKeys) (found []Finding) {
	for _, key := range s.Keys {
		if key.Setting == "" {
			found = append(found, problem("%s lacks the key with the ID %s for %s, such as %s", where, key.ID, quantity.Count(key.Rows, "row"), key.Example).
				WithEffect("their workflows are stalled, and their actors cannot read them").WithFix("add the key to oldEncryptionKeys"))
		}
	}
	report, effect := problem, "each read of these rows fails"
	if s.Shared {
		report, effect = warn, "this app cannot read these rows, which may belong to another app with the same keyPrefix"
	}
	if rows := s.Count.Unreadable; rows.Rows > 0 {
		found = append(found, report("%s has %s that none of its keys decrypts, such as %s", where, quantity.Count(rows.Rows, "row"), rows.Example).
			WithEffect(effect).WithFix("add the former key to oldEncryptionKeys. If the rows are damaged, restore or delete them"))
	}
	if rows := s.Count.Unencrypted; rows.Rows > 0 {
		found = append(found, report("%s has %s from before it had a key, such as %s", where, quantity.Count(rows.Rows, "value"), rows.Example).
			WithEffect(effect).WithFix(reencryptFix))
	}
	return found
}
