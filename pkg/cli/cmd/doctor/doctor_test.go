package doctor

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/doctor"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/test/helpers/golden"
)

func newOptions(asJSON bool) (*doctorOptions, *iostreams.Buffer, *iostreams.Buffer) {
	streams, _, out, errOut := iostreams.Test()
	now := func() time.Time { return time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC) }
	f := cmdutil.NewFactory(nil, streams)
	f.Now, f.LogAsJSON = now, asJSON
	return &doctorOptions{Factory: f}, out, errOut
}

var findings = []doctor.Finding{
	{Check: "folder", Level: doctor.OK, Found: "it is yours"},
	{Check: "ports", Level: doctor.Info, Found: "port 3500 is taken"},
	{Check: "logs", Level: doctor.Warning, Found: "1000 logs", Why: "nobody removes them", Fix: "rm"},
	{Check: "programs", Level: doctor.Error, Found: "daprd is missing", Fix: "dapr doctor --fix", Fixable: true},
}

func TestLooks(t *testing.T) {
	r := report{
		Scope: "machine", Findings: findings, Summary: doctor.Summarize(findings),
		Repaired: []doctor.Repaired{{Check: "registry", Done: "removed an entry"}, {Check: "leftovers", Error: "no right"}},
	}
	var b strings.Builder
	for _, look := range []struct {
		output string
		asJSON bool
	}{{"", false}, {"", true}, {"table", false}, {"json", false}, {"yaml", false}} {
		opts, out, errOut := newOptions(look.asJSON)
		opts.output = look.output
		require.NoError(t, opts.show(r))
		require.Empty(t, errOut.String(), "a report is one piece")
		b.WriteString("--- " + look.output + "\n" + out.String() + "\n")
	}
	golden.Equal(t, "looks.txt", b.String())
}

func TestAnErrorOfSeveralLinesIsOneReadableLine(t *testing.T) {
	opts, out, _ := newOptions(false)
	require.NoError(t, opts.show(report{Findings: []doctor.Finding{{Check: "injection", Level: doctor.Error, Found: "denied:\n\n  no team\x1b"}}}))
	require.Contains(t, out.String(), `injection: denied: no team\x1b`+"\n")
}

func TestTheLastLine(t *testing.T) {
	for _, tt := range []struct {
		summary doctor.Summary
		fixed   bool
		want    string
		kind    cmdutil.Status
	}{
		{doctor.Summary{OK: 3, Infos: 1}, false, "No problems found", cmdutil.Success},
		{doctor.Summary{Warnings: 1}, false, "no errors, 1 warning", cmdutil.Warning},
		{doctor.Summary{Errors: 2, Fixable: 1}, false, "2 errors, no warnings; --fix can fix 1 of them", cmdutil.Failure},
		{doctor.Summary{Errors: 2, Fixable: 1}, true, "2 errors, no warnings", cmdutil.Failure},
	} {
		require.Equal(t, tt.want, sentence(tt.summary, tt.fixed))
		require.Equal(t, tt.kind, verdict(tt.summary))
	}
}

func TestNoClusterIsAFinding(t *testing.T) {
	opts, out, _ := newOptions(false)
	opts.Kubernetes, opts.output = true, "json"
	opts.Kubeconfig = filepath.Join(t.TempDir(), "no-kubeconfig")
	require.ErrorIs(t, doctorRun(t.Context(), opts), cmdutil.ErrSilent)
	require.Contains(t, out.String(), `"scope": "cluster"`)
	require.Regexp(t, `"found": ".*no-kubeconfig`, out.String())
}

func TestInterruptedDoctorPrintsNothing(t *testing.T) {
	opts, out, _ := newOptions(false)
	opts.Kubernetes = true
	opts.Kubeconfig = filepath.Join(t.TempDir(), "no-kubeconfig")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, doctorRun(ctx, opts), context.Canceled)
	require.Empty(t, out.String())
}

func TestProductionNeedsACluster(t *testing.T) {
	opts, out, _ := newOptions(false)
	opts.production = true
	require.EqualError(t, doctorRun(t.Context(), opts), "--production checks a cluster: add --kubernetes")
	require.Empty(t, out.String())
}

func TestTheLastLineNamesWhatWasNotChecked(t *testing.T) {
	opts, out, _ := newOptions(false)
	var found []doctor.Finding
	for _, what := range []string{"encryption", "", "encryption", "the app shop"} {
		found = append(found, doctor.Finding{Level: doctor.Info, NotChecked: what})
	}
	require.NoError(t, opts.show(report{Findings: found, Summary: doctor.Summarize(found)}))
	require.Regexp(t, `The result is incomplete; not checked: encryption, the app shop\n$`, out.String())
}
