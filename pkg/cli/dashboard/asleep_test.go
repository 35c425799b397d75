package dashboard

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc"
	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/doctor/finding"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
)

func TestANamespaceWhoseAppsSleep(t *testing.T) {
	mail := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "mail"}}
	mail.Spec.Replicas = new(int32)
	mail.Spec.Template.Annotations = map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "mail"}
	s := New(source.Source{
		Cluster: &kubernetes.Client{Clientset: fake.NewClientset(mail)}, Namespace: "default",
		Examine:   func(context.Context) []finding.Finding { return nil },
		Scheduler: func(context.Context) (*grpc.ClientConn, func(), error) { return nil, nil, errors.New("no scheduler") },
	}, Options{})
	for target, shown := range map[string]string{
		"/?_wait=1":                   "1 asleep",
		"/app?id=mail&_wait=1":        "Its demand is unknown: no scheduler.",
		"/workflows?app=mail&_wait=1": "asleep",
	} {
		body := call(s, target, nil).Body.String()
		assert.Contains(t, body, shown, target)
		assert.NotContains(t, body, "ot running", target)
		assert.NotContains(t, body, "data-bug", target)
	}
}

func TestASleepingAppNeedsAttentionOnlyIfItsWorkWaits(t *testing.T) {
	now := time.Now()
	for waited, label := range map[time.Duration]string{time.Second: "Asleep", time.Hour: "Not waking"} {
		row := attention.Asleep(scaledtozero.App{ID: "mail", Demand: &scaledtozero.Demand{Due: 1, Since: now.Add(-waited)}}, nil, now)
		assert.Equal(t, label, row.Health.Label())
		items, _ := attention.OfApps([]appRow{row})
		assert.Equal(t, label == "Not waking", len(items) > 0)
	}
}
