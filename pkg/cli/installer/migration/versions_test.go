package migration

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func podWithImage(suffix string) corev1.Pod {
	return corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "daprd", Image: "registry:5000/dapr" + suffix}}}}
}

func worstOf(f Findings) string {
	switch {
	case len(f.Fatal) > 0:
		return "fatal"
	case len(f.Problems) > 0:
		return "problem"
	case len(f.Warnings) > 0:
		return "warning"
	}
	return ""
}

func TestVersionOfTheControlPlane(t *testing.T) {
	for _, c := range []struct{ tag, chart, image, want string }{
		{"1.18.1", "1.18.1", ":1.18.1", ""},
		{"1.19.12-mariner", "1.19.12", ":1.19.12-mariner", ""},
		{"1.9.0", "1.9.0", ":1.9.0", "fatal"},
		{"1.20.0-rc.1", "1.19.0", "@sha256:ab", "too new"},
		{"v2.0.0", "1.19.0", "@sha256:ab", "too new"},
		{"latest", "1.20.0", ":latest", "too new"},
		{"1.19.0", "1.19.0", ":1.20.1@sha256:ab", "too new"},
		{"edge", "1.19.0", ":edge", "problem"},
		{"2026.10.1", "1.19.0", ":2026.10.1", "problem"},
		{"1.19.0", "1.19.0", "@sha256:ab", "warning"},
	} {
		p := &Plan{From: c.tag}
		err := checkDaprVersion(p, c.chart, []corev1.Pod{podWithImage(c.image)})
		if c.want == "too new" {
			require.ErrorContains(t, err, "knows Dapr only up to 1.19. It could misread", c)
			continue
		}
		require.NoError(t, err, c)
		require.Equal(t, c.want, worstOf(p.Findings), c)
	}
}

func TestVersionOfASidecar(t *testing.T) {
	for _, c := range []struct{ image, reported, want string }{
		{":1.19.3", "", ""},
		{":3.1.0", "1.18.1", ""},
		{"@sha256:ab", "1.19.0", ""},
		{":1.20.0-rc.1", "", "fatal"},
		{"@sha256:ab", "1.20.0", "fatal"},
		{":nightly-2026-10-01", "edge", "problem"},
		{":latest", "", "warning"},
	} {
		app, pod := App{Namespace: "shop", ID: "cart", versions: sidecarVersions{}}, podWithImage(c.image)
		app.versions.add(&pod, c.reported)
		app.versions.add(&pod, "") // a replica that is not asked
		var f Findings
		new(Migration).checkApp(app, &f)
		require.Equal(t, c.want, worstOf(f), c)
	}
}
