package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/health"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// outageEffects says what stops with each bundled server.
var outageEffects = map[string]string{
	"postgres": "the apps' state, actors, workflows and databases are unavailable",
	"redis":    "events are neither published nor delivered",
}

// checkProjectServers checks that each project's database and broker are up, have their tables, and have room. It looks
// at the bundled servers, and asks the sidecars about all, so also about the user's own.
func checkProjectServers(ctx context.Context, s *snapshot) ([]Finding, error) {
	return s.eachProject(ctx, okay("no deployed project runs a server or uses one"), func(ctx context.Context, p project) (found []Finding, err error) {
		servers, err := p.Servers(ctx)
		if err != nil {
			return nil, err
		}
		// The sidecars would repeat that a bundled server is away or full, or take its restart for an outage.
		explained := make(map[string]bool)
		for _, server := range servers {
			f, isAway := s.absence(p, server)
			if !isAway {
				f = fullness(p, server)
			}
			explained[server.Name] = isAway || f.Level == Error
			found = append(found, f)
		}
		if len(servers) == 0 && !s.runs(p) {
			return nil, nil
		}
		return append(found, s.asSidecarsSee(ctx, p, explained)...), nil
	})
}

// runs reports whether a project has a pod.
func (s *snapshot) runs(p project) bool { return len(s.podsOfProject(p)) > 0 }

func (s *snapshot) podsOfProject(p project) (pods []*corev1.Pod) {
	for i := range s.pods {
		if pod := &s.pods[i]; pod.Namespace == p.Namespace && pod.Labels["app.kubernetes.io/instance"] == p.Name && kubernetes.PodActive(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// absence returns a finding if a bundled server has no ready pod.
func (s *snapshot) absence(p project, server health.Server) (_ Finding, isAway bool) {
	name := plan.ServerName(p.Name, server.Name)
	isNew := s.Now().Sub(server.Created) < startTime
	switch {
	case server.Replicas == 0:
		return problem("the server %s/%s is down: it is scaled to 0", p.Namespace, name).WithEffect(outageEffects[server.Name]).
			WithFix("kubectl scale statefulset/%s -n %s --replicas=1", name, p.Namespace), true
	case server.Pod != nil && kubernetes.PodReady(server.Pod):
		return Finding{}, false
	case server.Pod == nil && isNew, server.Pod != nil && s.isStarting(server.Pod):
		return unchecked("the server "+name, info("the server %s/%s is starting", p.Namespace, name)).WithFix(`run "dapr doctor" again`), true
	case server.Pod == nil:
		return problem("the server %s/%s is down: it has no pod", p.Namespace, name).WithEffect(outageEffects[server.Name]).
			WithFix("kubectl describe statefulset/%s -n %s", name, p.Namespace), true
	}
	return problem("the server %s/%s is down: its pod is not ready", p.Namespace, name).WithEffect(outageEffects[server.Name]).
		WithFix("kubectl logs %s -n %s; kubectl describe pod %[1]s -n %[2]s", server.Pod.Name, p.Namespace), true
}

// fullness returns the finding for a bundled server that is ready.
func fullness(p project, server health.Server) Finding {
	name := p.Namespace + "/" + plan.ServerName(p.Name, server.Name)
	switch {
	case server.Err != nil:
		return unchecked("the free space of "+name, info("the server %s is ready, but its free space is unknown: %v", name, server.Err)).
			WithFix("the check needs the permission to create pods/exec")
	case server.Volume.Share() > health.NearlyFull:
		return problem("the volume of the server %s is nearly full: %s", name, usage(server.Volume)).
			WithEffect("the server stops when it is full").WithFix("raise the value %s.size, and deploy", server.Name)
	case server.Memory.Share() > health.NearlyFull:
		return problem("the memory of the server %s is nearly full: %s", name, usage(server.Memory)).WithEffect("it refuses events at that limit").
			WithFix("raise the value redis.size or redis.maxMemory, and deploy; or find the largest backlog: dapr topics -k -n %s", p.Namespace)
	}
	return okay("the server %s is ready, and its volume has %s", name, usage(server.Volume))
}

func usage(u health.Use) string {
	return fmt.Sprintf("%s of %s in use (%.0f%%)", quantity.Format(u.Used), quantity.Format(u.Total), 100*u.Share())
}

// asSidecarsSee reports the worst that a sidecar says of each component's server, and the stores that none has checked.
// It leaves out the products in explained.
func (s *snapshot) asSidecarsSee(ctx context.Context, p project, explained map[string]bool) (found []Finding) {
	var apps []kubernetes.App
	for _, pod := range s.podsOfProject(p) {
		app, isApp := kubernetes.AppOf(pod)
		hasStarted := sidecarReady(pod) || !s.isStarting(pod)
		if isApp && app.Running() && hasStarted {
			apps = append(apps, app)
		}
	}
	reports, errs := s.serversOf(ctx, apps)
	faults := make(map[string]Finding)
	var working []string
	seen := make(map[string]bool)
	for i, servers := range reports {
		for _, server := range servers {
			seen[server.Component] = true
			f, isFaulty := serverFault(p, apps[i].Pod, server)
			switch {
			case explained[server.Product] && server.MissingTable == "":
			case isFaulty:
				faults[server.Component] = f
			case !slices.Contains(working, server.Component):
				working = append(working, server.Component)
			}
		}
	}
	for _, component := range slices.Sorted(maps.Keys(faults)) {
		found = append(found, faults[component])
		working = slices.DeleteFunc(working, func(name string) bool { return name == component })
	}
	if len(working) > 0 {
		found = append(found, okay("sidecars of the project %s reach the servers of %s", p, few(working)))
	}
	var unseen []string
	for _, store := range p.data.Stores {
		if !seen[store.Name] {
			unseen = append(unseen, store.Name)
		}
	}
	if len(unseen) == 0 {
		return found
	}
	why := "a sidecar can ask only PostgreSQL and Redis, and only while it runs"
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		why = errs[i].Error()
	}
	return append(found, unchecked("the servers of "+few(unseen), info("no sidecar of the project %s has checked the servers of %s", p, few(unseen))).WithEffect(why))
}

// serverFault returns a finding if a sidecar has seen that a server does not work, or soon will not.
func serverFault(p project, pod string, server symptom.Server) (_ Finding, isFaulty bool) {
	name := fmt.Sprintf("the server of the component %s in the project %s", server.Component, p)
	switch {
	case server.Down != "":
		return problem("%s is down, as the pod %s sees it: %s", name, pod, server.Down).WithEffect("the component's calls fail").
			WithFix("start the server, or repair the network or the login"), true
	case server.MissingTable != "" && server.Product == "redis":
		return problem("%s has been emptied: it has lost the topic %s", name, server.MissingTable).
			WithEffect("the events that were waiting are gone").
			WithFix("publish them again if you can, and restart the apps. Do not restore a backup for this alone, because that also sets all state back"), true
	case server.MissingTable != "":
		return problem("%s is empty: its table %s has vanished", name, server.MissingTable).
			WithEffect("the component's data is gone, and its calls fail").WithFix(`restore a backup with "dapr restore", or restart the apps to begin with an empty table`), true
	case server.MemoryShare > health.NearlyFull:
		return problem("%s is nearly full: it uses %.0f%% of its maxmemory", name, 100*server.MemoryShare).
			WithEffect("it refuses writes at that limit").WithFix("give it more memory, or delete data"), true
	}
	return Finding{}, false
}

var errOldSidecar = errors.New(`the sidecars are too old to ask their servers: run "dapr upgrade -k", and restart the apps`)

// askSidecars returns what each sidecar says of its servers, or why it does not.
func (s *snapshot) askSidecars(ctx context.Context, apps []kubernetes.App) ([][]symptom.Server, []error) {
	var set sidecars.Set
	for _, app := range apps {
		set = append(set, s.finder().OfPod(app))
	}
	ctx = sidecarapi.Untraced(ctx)
	return sidecars.AskEach(ctx, set, func(c sidecarapi.Client) ([]symptom.Server, error) {
		servers, err := c.Servers(ctx)
		if err != nil {
			return nil, err
		}
		if servers == nil {
			return nil, errOldSidecar
		}
		// Of another broker, a sidecar knows only whether its subscriptions have been cut off for a while.
		report, err := c.Symptoms(ctx)
		for _, one := range report.Symptoms {
			isProbed := slices.ContainsFunc(servers, func(server symptom.Server) bool { return server.Component == one.Name })
			if one.Kind == symptom.NotReceiving && one.Topic != "" && !isProbed {
				servers = append(servers, symptom.Server{Component: one.Name, Down: one.Error})
			}
		}
		return servers, err
	})
}
