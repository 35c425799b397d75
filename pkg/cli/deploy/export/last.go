package export

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// maxSlots limits the replicas of a Compose project, with those that it has had.
const maxSlots = 1000

// Memory is what an export passes on to the next one in its directory. It has no secret.
type Memory struct {
	// Data says where the apps keep their data.
	Data plan.Data `json:"data,omitzero"`
	// Slots has a number for each replica that a Compose project has had. Its ports are that far above the first ones. A
	// removed replica keeps its number, so that no proxy sends its requests to another app.
	Slots map[string]int `json:"slots,omitempty"`
}

// slotOf returns the number of a replica, which is new unless an earlier export had the replica.
func (t *translator) slotOf(name string) int {
	slots := t.memory.Slots
	if _, exists := slots[name]; !exists {
		slots[name] = slices.Max(slices.AppendSeq([]int{-1}, maps.Values(slots))) + 1
	}
	if slots[name] >= maxSlots {
		t.refuse("a Compose project has ports for %d replicas, with those of its earlier exports: lower the value replicas", maxSlots)
	}
	return slots[name]
}

// Recall returns the Memory of the last export in a directory, or the zero value if there was none.
func Recall(ctx context.Context, dir, project string) (Memory, error) {
	r, err := readRecord(dir)
	if err != nil || r.Version != versionWithoutMemory {
		return r.Memory, err
	}
	if _, isCompose := r.Files[composeFile]; isCompose {
		r.Memory, err = recallCompose(dir, r)
	} else {
		r.Data, err = recallChart(ctx, dir, project)
	}
	if err != nil {
		return Memory{}, fmt.Errorf("the last export in %s does not tell where its data is: %w. Restore its files, or delete %s to do without that check", dir, err, recordName)
	}
	return r.Memory, nil
}

// recallCompose reads the Memory from the files of a Compose project. Its ports followed the order of the app IDs.
func recallCompose(dir string, r record) (m Memory, err error) {
	text, err := textfile.Read(filepath.Join(dir, composeFile))
	if err != nil {
		return m, err
	}
	var project struct {
		Name     string
		Services map[string]struct {
			NetworkMode string `json:"network_mode"`
		}
	}
	if err := yaml.Unmarshal(text, &project); err != nil {
		return m, fmt.Errorf("%s: %w", composeFile, err)
	}
	var appIDs []string
	m.Slots = map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(project.Services)) {
		if project.Services[name].NetworkMode == "service:"+name+networkSuffix {
			m.Slots[name] = len(appIDs)
			appIDs = append(appIDs, name)
		}
	}
	objects, err := readResources(dir, r)
	if err != nil {
		return m, err
	}
	m.Data, err = plan.DataOf(project.Name, appIDs, objects, "")
	return m, err
}

func readResources(dir string, r record) (all []*unstructured.Unstructured, err error) {
	for _, path := range slices.Sorted(maps.Keys(r.Files)) {
		if !strings.HasPrefix(path, resourcesDir+"/") {
			continue
		}
		text, err := textfile.Read(filepath.Join(dir, path))
		if err != nil {
			return nil, err
		}
		objects, err := kubernetes.DecodeObjects(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, objects...)
	}
	return all, nil
}

// recallChart renders an exported chart with its own templates, which may name tables in another way than today's.
func recallChart(ctx context.Context, dir, project string) (plan.Data, error) {
	chart, err := helm.Load(os.DirFS(dir), version.Version())
	if err != nil {
		return plan.Data{}, err
	}
	values := chart.Defaults()
	rendered, err := chart.Template(ctx, helm.Target{Release: project, Namespace: project}, projectchart.WithAnyImages(values))
	if err != nil {
		return plan.Data{}, err
	}
	objects, err := kubernetes.DecodeObjects([]byte(rendered.Manifest))
	if err != nil {
		return plan.Data{}, err
	}
	apps, _ := values["apps"].(map[string]any) // the chart's schema has checked it
	data, err := plan.DataOf(project, slices.Collect(maps.Keys(apps)), objects, values.Text("postgres", "connectionSecret"))
	for i := range data.Stores {
		data.Stores[i].HasPlainNames = true
	}
	return data, err
}
