package injector

import (
	"fmt"
	"path"
	"slices"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// accounts are the service accounts of the usual controllers that create pods, as
// "namespace:name".
var accounts = []string{
	"kube-system:replicaset-controller",
	"kube-system:replication-controller",
	"kube-system:deployment-controller",
	"kube-system:cronjob-controller",
	"kube-system:job-controller",
	"kube-system:statefulset-controller",
	"kube-system:daemon-set-controller",
	"openshift-operator-lifecycle-manager:olm-operator-serviceaccount",
	"tekton-pipelines:tekton-pipelines-controller",
	"mirrord:mirrord-operator",
}

// administrators is the group of users with all rights.
const administrators = "system:masters"

// requesters are the users whose pods get a sidecar. A sidecar has an identity, and
// not everybody who may create pods may choose one.
type requesters struct {
	patterns [][2]string // namespace and name of service accounts
}

func newRequesters(env service.LookupEnv) (requesters, error) {
	var r requesters
	add := func(account string) bool {
		namespace, name, ok := strings.Cut(account, ":")
		ok = ok && isPattern(namespace) && isPattern(name)
		r.patterns = append(r.patterns, [2]string{namespace, name})
		return ok
	}
	for _, account := range accounts {
		add(account)
	}
	for _, variable := range []string{"ALLOWED_SERVICE_ACCOUNTS", "ALLOWED_SERVICE_ACCOUNTS_PREFIX_NAMES"} {
		for _, account := range spelling.List(env.Get(variable)) {
			if !add(account) {
				return r, badVariable(variable, account, "use NAMESPACE:NAME,NAMESPACE:NAME; * matches any characters")
			}
		}
	}
	return r, nil
}

func isPattern(s string) bool {
	_, err := path.Match(s, "")
	return err == nil && s != ""
}

// refuse returns why the pods of a user get no sidecar, or "" if they get one.
func (r requesters) refuse(user authenticationv1.UserInfo) string {
	if slices.Contains(user.Groups, administrators) {
		return ""
	}
	account, ok := strings.CutPrefix(user.Username, "system:serviceaccount:")
	namespace, name, both := strings.Cut(account, ":")
	if !ok || !both {
		return fmt.Sprintf("user %q created the pod and is not in the group %s; create it through a Deployment", user.Username, administrators)
	}
	for _, p := range r.patterns {
		inNamespace, _ := path.Match(p[0], namespace) // newRequesters has checked the patterns
		named, _ := path.Match(p[1], name)
		if inNamespace && named {
			return ""
		}
	}
	return fmt.Sprintf("service account %q created the pod; allow it with the chart's value dapr_sidecar_injector.allowedServiceAccounts=%[1]s", account)
}
