package trial

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestACommandStartsAfterItsProxy(t *testing.T) {
	proxy := corev1.Container{Name: "proxy", Args: []string{"--port=5432"}}
	got := commandLast([]corev1.Container{{Name: "scheduler", Image: "ours", Args: []string{"serve"}}, proxy}, []string{"check"})
	require.Equal(t, []corev1.Container{proxy, {Name: name, Image: "ours", Args: []string{"check"}}}, got)
}
