//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const (
	gateSystem, gateApps = "platform", "store"
	// olderBuild is another name of today's image, and previousBuild of that of the previous release.
	olderBuild    = "localhost/older:edge-0123456789ab"
	previousBuild = "localhost/older:previous"
	shopRolledOut = "; kubectl rollout status deployment/shop --timeout=3m"
)

// A gateCase is the production profile after a change.
type gateCase struct {
	name, change string
	// env is added to the environment of the doctor, which has no API token.
	env string
	// want has a pattern for each finding that is not "ok".
	want []string
	// undo ends the findings whose advice cannot be a command that repairs.
	undo string
}

var gateCases = []gateCase{
	{name: "the profile"},
	{name: "the token of another app", env: "DAPR_API_TOKEN=other"},
	{name: "a finished Job", change: `kubectl apply -f "$DATA/gatejob.yaml"; kubectl wait --for=condition=Complete job/report --timeout=2m`},
	{
		name: "an app that is scaled to zero", change: "kubectl scale deployment/shop --replicas=0",
		want: []string{"info demand: 1 app asleep", `info encryption: .*\[encryption]`},
		undo: "kubectl scale deployment/shop --replicas=1; dapr doctor -k", // It must pass while the app starts.
	},
	{name: "a rollout", change: "kubectl rollout restart deployment/shop; dapr doctor -k"},
	{
		name: "an app that chooses the previous release",
		change: `sed -e 's|dapr.io/app-id.*|&\n        dapr.io/sidecar-image: ` + previousBuild + `|' \
			-e 's/^    spec:/&\n      nodeName: ` + firstNode + `/' "$DATA/doctor.yaml" | kubectl apply -f -`,
		undo: "kubectl delete deployment/doctor",
	},
	{
		name: "a pod from before an upgrade", change: "kubectl set image pod -l app=shop daprd=" + olderBuild,
		want: []string{"info version-skew: 1 pod with a sidecar of version edge-0123456789ab"},
	},
	{
		name: "a broken replica beside a healthy one", change: "kubectl set image deployment/shop app=localhost/absent:1",
		want: []string{"error pods: .*cannot start.*1 other replica serves", "warning attention: shop: .*Other replicas serve"},
		undo: "kubectl rollout undo deployment/shop",
	},
	{
		name: "no replica", change: `kubectl create quota full --hard=pods=0; kubectl wait --for=jsonpath='{.status.hard.pods}'=0 quota/full; kubectl delete pod -l app=shop`,
		want: []string{"error apps: the app store/shop has no ready replica", "info encryption"},
		undo: "kubectl delete quota full; kubectl rollout restart deployment/shop" + shopRolledOut,
	},
	{
		name: "a scheduler that was scaled down", change: "kubectl scale statefulset/dapr-scheduler-server -n $SYSTEM --replicas=1",
		want: []string{"warning replicas: too few replicas run for dapr-scheduler-server;"},
	},
	{
		name: "deleted objects", change: "kubectl delete pdb --all -n $SYSTEM; kubectl delete crd resiliencies.dapr.io",
		want: []string{"error definitions: the cluster lacks resiliencies", "warning replicas: no disruption budget"},
	},
	{
		name: "weaker values", change: "dapr upgrade -k --set dapr_scheduler.replicaCount=1,networkPolicy.enabled=false,dapr_operator.resources.requests.memory=32Mi",
		want: []string{"warning backup-file: .*out of date", "warning sizes: .*dapr-operator", "warning replicas: too few", "warning network-policies"},
	},
}

// TestDoctorAsAGate installs the control plane of samples/production on three nodes. For each case, it compares the findings of
// "dapr doctor -k --production", runs the commands that they advise, and requires that no finding is left.
func TestDoctorAsAGate(t *testing.T) {
	c := startedCluster(t)
	data, err := filepath.Abs("testdata")
	require.NoError(t, err)
	config := filepath.Join(c.home, "kubeconfig")
	require.NoError(t, os.WriteFile(config, []byte(c.kubectl(t, "config", "view", "--raw", "--minify")), 0o600))
	c.env = append(c.env, "SYSTEM="+gateSystem, "DATA="+data, "PATH="+filepath.Dir(c.cli)+":"+c.bin+":"+os.Getenv("PATH"))
	user := c
	user.env = slices.Concat(c.env, []string{"KUBECONFIG=" + config})
	user.kubectl(t, "config", "set-context", "--current", "--namespace="+gateApps)

	defer removeGate(t, c)
	prepareGate(t, c)
	steps := []step{{name: "the profile is installed", do: installProfile}}
	for _, one := range gateCases {
		steps = append(steps, step{name: one.name, do: one.run, optional: true})
	}
	user.runSteps(t, append(steps, step{name: "users have few rights", do: gateWithFewRights}))
}

func prepareGate(t *testing.T, c cluster) {
	c.load(t, postgresImage(t))
	c.loadDoctorApp(t)
	c.shell(t, `sed 's/image: .*/&\n      args: [sh, --fsync=on]/' "$DATA/move/postgres.yaml" | kubectl apply -f -`)
	c.waitForPod(t, "app=postgres", "1/1")
	threeNodes(t, c)
	c.ctr(t, "images", "tag", regexp.MustCompile(`\S+/dapr:`+previousVersion+`\S*`).FindString(c.images(t)), previousBuild)
	c.ctr(t, "images", "tag", c.runtimeImage(t), olderBuild)
	c.kubectl(t, "create", "namespace", gateApps)
}

func removeGate(t *testing.T, c cluster) {
	c.lose(t, gateApps)
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	c.lose(t, gateSystem)
	c.kubectl(t, "delete", "-f", "testdata/move/postgres.yaml", "-f", sample("redis"))
	c.workers(t, "remove", "node2", "node3")
	c.forget(t, "node2")
	c.forget(t, "node3")
	c.removeImages(t, "localhost/older")
	c.removeImages(t, "/dapr:"+previousVersion)
}

func installProfile(t *testing.T, c cluster) {
	c.env = slices.Concat(c.env, guideVariables)
	require.NoError(t, os.CopyFS(c.home, os.DirFS("../../samples/production")))
	require.NoError(t, os.CopyFS(filepath.Join(c.home, "deploy"), os.DirFS("testdata/profile")))
	out := c.withTools(t, `kubectl create namespace "$SYSTEM"
		kubectl create secret generic scheduler-database -n "$SYSTEM" --from-literal=connectionString="$DATABASE_URL"
		dapr init -k -n "$SYSTEM" --values control-plane.yaml --set global.ha.podAntiAffinityPolicy=required,global.ha.topologyKey=kubernetes.io/hostname --set `+jobsInPostgreSQL+` --wait
		dapr backup -k --output-file cluster.backup
		dapr doctor -k --production`)
	require.Contains(t, out, "The result is incomplete; not checked: monitoring\n")
	require.Contains(t, c.dapr(t, "upgrade", "-k", "--values", "control-plane.yaml"), "Nothing to do")
	// Only the first node has the app's image.
	c.shell(t, `sed -i -e 's/replicas: 0/replicas: 1/' -e 's/^    spec:/&\n      nodeName: `+firstNode+`/' \
		-e 's|image: .*|image: localhost/doctor-app:1\n        imagePullPolicy: Never\n        args: [serve]|' deploy/app.yaml`)
	c.withTools(t, applyProfile)
}

// advisedCommand matches a fix that is a command, possibly after its purpose.
var advisedCommand = regexp.MustCompile(`^(?:[a-z ,]+: )?((?:dapr|kubectl) .*)`)

func (g gateCase) run(t *testing.T, c cluster) {
	c.shell(t, g.change)
	defer c.awaitFindings(t, nil)
	defer c.shell(t, g.undo)
	examiner := c
	examiner.env = slices.Concat(c.env, strings.Fields(g.env))
	// The backup file is reported early, and must be written after the other fixes.
	for _, f := range slices.Backward(examiner.awaitFindings(t, g.want)) {
		if command := advisedCommand.FindStringSubmatch(f.Fix); command != nil {
			c.shell(t, command[1])
		}
	}
}

// awaitFindings waits until the findings that are not "ok" match the patterns, and returns them.
func (c cluster) awaitFindings(t *testing.T, patterns []string) (found findings) {
	t.Helper()
	eventually.NoError(t, 90*time.Second, func() error {
		found = slices.DeleteFunc(c.doctor(t, "--production"), func(f finding) bool {
			return f.Level == "ok" || f.NotChecked == "monitoring" // The cluster has no Prometheus Operator.
		})
		matches := func(f finding, pattern string) bool {
			return regexp.MustCompile("^" + pattern).MatchString(fmt.Sprintf("%s %s: %s; %s [%s]", f.Level, f.Check, f.Found, f.Why, f.NotChecked))
		}
		if !slices.EqualFunc(found, patterns, matches) {
			return fmt.Errorf("want %q, found %+v", patterns, found)
		}
		return nil
	})
	return found
}

// gateWithFewRights changes the roles of one user. None of them may cause a warning.
func gateWithFewRights(t *testing.T, c cluster) {
	config := c.adminOf(t, gateApps)
	const ofUser = " --serviceaccount=" + gateApps + ":tenant"
	defer c.kubectl(t, "delete", "clusterrolebinding/tenant", "--ignore-not-found")
	for _, tt := range []struct{ change, notChecked string }{
		{"", "the control plane and other namespaces"},
		{"kubectl delete rolebinding tenant; kubectl create rolebinding tenant --clusterrole=view" + ofUser, ".*encryption.*the app shop.*"},
		{"kubectl create role forward --verb=get,create --resource=pods/portforward; kubectl create rolebinding forward --role=forward" + ofUser, ".*the app shop.*"},
		{"kubectl create clusterrolebinding tenant --clusterrole=view" + ofUser, ".*certificates.*the app shop.*"},
	} {
		c.shell(t, tt.change)
		c.awaitMatch(t, "The result is incomplete; not checked: "+tt.notChecked+"\n$", "doctor", "-k", "--production", "--kubeconfig", config)
	}
}
