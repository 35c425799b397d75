package list

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
)

// healthTimeout limits the health checks of the sidecars at given addresses.
const healthTimeout = 10 * time.Second

// atAddress is an address of --sidecars. The JSON names are a contract with the tools that read them.
type atAddress struct {
	AppID     string `json:"appId"`
	Namespace string `json:"namespace"`
	Address   string `json:"address"`
	AppPort   int    `json:"appPort"`
	Version   string `json:"version"`
	Age       string `json:"age"`
	Created   string `json:"created"`
	// Status is "ready", "not ready" or "unavailable". Problem explains the last two.
	Status  string `json:"status"`
	Problem string `json:"problem,omitempty"`
}

func addressesRun(ctx context.Context, opts *listOptions) error {
	if _, _, err := opts.Addresses.Usable(ctx); err != nil {
		return err
	}
	all, err := opts.Addresses.All(ctx)
	if err != nil {
		return err
	}
	rows, now := make([]atAddress, len(all)), opts.Now()
	var group sync.WaitGroup
	for i, s := range all {
		group.Go(func() { rows[i] = describeAddress(ctx, s, now) })
	}
	group.Wait()
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, rows)
	}
	t := cmdutil.Table{Headers: []string{"APP ID", "NAMESPACE", "ADDRESS", "APP PORT", "VERSION", "AGE", "STATUS", "PROBLEM"}}
	for _, r := range rows {
		t.Rows = append(t.Rows, []string{r.AppID, r.Namespace, r.Address, strconv.Itoa(r.AppPort), r.Version, r.Age, r.Status, r.Problem})
	}
	return t.Write(opts.IOStreams.Out)
}

func describeAddress(ctx context.Context, s addressed.Sidecar, now time.Time) atAddress {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	r := atAddress{AppID: s.AppID, Namespace: s.Namespace, Address: s.Address, AppPort: s.AppPort, Version: s.Version, Status: "ready"}
	if !s.Started.IsZero() {
		r.Age = cmdutil.Age(max(now.Sub(s.Started), 0))
		r.Created = s.Started.Local().Format(cmdutil.CreatedFormat)
	}
	err := s.Err
	if err == nil {
		_, r.Problem, err = s.Client.Health(ctx)
	}
	if err != nil {
		r.Status, r.Problem = "unavailable", err.Error()
	} else if r.Problem != "" {
		r.Status = "not ready"
	}
	return r
}
