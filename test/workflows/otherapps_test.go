package workflows

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// withField adds a string or a message to a request, as a client of Dapr 1.19 does.
func withField[M proto.Message](m M, number protowire.Number, value []byte) M {
	m.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(m.ProtoReflect().GetUnknown(), number, protowire.BytesType), value))
	return m
}

func accessPolicy(name, rules string) string {
	return "apiVersion: dapr.io/v1alpha1\nkind: WorkflowAccessPolicy\nmetadata: {name: " + name + "}\nspec: {rules: [" + rules + "]}\n"
}

// operationsOf has the operations on an instance of the app bank, through one API, by their names in a policy.
type operationsOf map[string]func(id string) error

func overHTTP(a *app) operationsOf {
	do := func(method, path string) func(string) error {
		return func(id string) error {
			switch response := a.Call(method, "/v1.0/workflows/dapr/"+strings.ReplaceAll(path, "{id}", id)+"appID=bank", ""); {
			case response.Status == http.StatusForbidden:
				return status.Error(codes.PermissionDenied, response.Body)
			case response.Status >= http.StatusMultipleChoices:
				return status.Error(codes.Unknown, response.Body)
			case method == http.MethodGet:
				require.Contains(a.T, response.Body, `"workflowName":"wait"`)
			}
			return nil
		}
	}
	return operationsOf{
		"schedule": do(http.MethodPost, "wait/start?instanceID={id}&"), "get": do(http.MethodGet, "{id}?"), "raise": do(http.MethodPost, "{id}/raiseEvent/go?"),
		"pause": do(http.MethodPost, "{id}/pause?"), "resume": do(http.MethodPost, "{id}/resume?"),
		"terminate": do(http.MethodPost, "{id}/terminate?"), "purge": do(http.MethodPost, "{id}/purge?"),
	}
}

func errorOf[T any](_ T, err error) error { return err }

func overManagement(a *app) operationsOf {
	bank := []byte("bank")
	return operationsOf{
		"schedule": func(id string) error {
			return errorOf(a.StartWorkflowBeta1(a.ctx(), withField(&runtimev1.StartWorkflowRequest{InstanceId: id, WorkflowName: "wait"}, 6, bank)))
		},
		"get": func(id string) error {
			res, err := a.GetWorkflowBeta1(a.ctx(), withField(&runtimev1.GetWorkflowRequest{InstanceId: id}, 3, bank))
			require.Equal(a.T, err == nil, res.GetWorkflowName() == "wait")
			return err
		},
		"raise": func(id string) error {
			return errorOf(a.RaiseEventWorkflowBeta1(a.ctx(), withField(&runtimev1.RaiseEventWorkflowRequest{InstanceId: id, EventName: "go"}, 5, bank)))
		},
		"pause": func(id string) error {
			return errorOf(a.PauseWorkflowBeta1(a.ctx(), withField(&runtimev1.PauseWorkflowRequest{InstanceId: id}, 3, bank)))
		},
		"resume": func(id string) error {
			return errorOf(a.ResumeWorkflowBeta1(a.ctx(), withField(&runtimev1.ResumeWorkflowRequest{InstanceId: id}, 3, bank)))
		},
		"terminate": func(id string) error {
			return errorOf(a.TerminateWorkflowBeta1(a.ctx(), withField(&runtimev1.TerminateWorkflowRequest{InstanceId: id}, 3, bank)))
		},
		"purge": func(id string) error {
			return errorOf(a.PurgeWorkflowBeta1(a.ctx(), withField(&runtimev1.PurgeWorkflowRequest{InstanceId: id}, 3, bank)))
		},
	}
}

// toBank is an encoded TaskRouter. The source is not the caller's, and must count for nothing.
const toBank = "\x0a\x04bank\x12\x04bank"

func overTaskHub(a *app) operationsOf {
	bank := []byte(toBank)
	return operationsOf{
		"schedule": func(id string) error {
			return errorOf(a.hub.StartInstance(a.ctx(), withField(&protos.CreateInstanceRequest{InstanceId: id, Name: "wait"}, 11, bank)))
		},
		"get": func(id string) error {
			res, err := a.hub.WaitForInstanceStart(a.ctx(), withField(&protos.GetInstanceRequest{InstanceId: id}, 3, bank))
			require.Equal(a.T, err == nil, res.GetWorkflowState().GetName() == "wait")
			return err
		},
		"raise": func(id string) error {
			return errorOf(a.hub.RaiseEvent(a.ctx(), withField(&protos.RaiseEventRequest{InstanceId: id, Name: "go"}, 4, bank)))
		},
		"pause": func(id string) error {
			return errorOf(a.hub.SuspendInstance(a.ctx(), withField(&protos.SuspendRequest{InstanceId: id}, 3, bank)))
		},
		"resume": func(id string) error {
			return errorOf(a.hub.ResumeInstance(a.ctx(), withField(&protos.ResumeRequest{InstanceId: id}, 3, bank)))
		},
		"terminate": func(id string) error {
			return errorOf(a.hub.TerminateInstance(a.ctx(), withField(&protos.TerminateRequest{InstanceId: id}, 4, bank)))
		},
		"purge": func(id string) error {
			return errorOf(a.hub.PurgeInstances(a.ctx(), withField(&protos.PurgeInstancesRequest{Request: &protos.PurgeInstancesRequest_InstanceId{InstanceId: id}}, 5, bank)))
		},
	}
}

func TestRequestsAboutAnotherApp(t *testing.T) {
	t.Parallel()
	m, dir := rig.NewMachine(t), t.TempDir()
	replaceFile(t, filepath.Join(dir, "bank.yaml"), accessPolicy("bank", `
  {callers: [{appID: shop}], workflows: [{name: "*", operations: [schedule, get, raise, pause, resume, terminate, purge, rerun]}]},
  {callers: [{appID: kiosk}], workflows: [{name: quick, operations: [schedule]}]}`))
	shop := startApp(m, "shop", withMTLS(m, rig.Given{}))
	bank := startApp(m, "bank", withMTLS(m, rig.Given{Args: []string{"--resources-path", dir}}))
	kiosk := appOf(m.Start("kiosk", withMTLS(m, rig.Given{}))) // without a store and a worker
	shop.work(trustCode())
	bank.work(trustCode())

	for name, through := range map[string]func(*app) operationsOf{"http": overHTTP, "management": overManagement, "hub": overTaskHub} {
		allowed, denied := through(shop), through(kiosk)
		own := shop.run("call-child", api.WithInstanceID(api.InstanceID(name)), api.WithInput("shop wait"))
		for _, step := range []string{
			"schedule RUNNING", "get RUNNING", "pause SUSPENDED", "resume RUNNING", "raise COMPLETED", "purge ",
			"schedule RUNNING", "terminate TERMINATED", "schedule RUNNING", "terminate TERMINATED", "purge ",
		} {
			operation, after, _ := strings.Cut(step, " ")
			require.Equal(t, codes.PermissionDenied, status.Code(denied[operation](name)), "%s %s", name, step)
			require.NoError(t, allowed[operation](name), "%s %s", name, step)
			if after != "" {
				bank.waitStatus(own, after)
			}
		}
		_, err := bank.client.FetchWorkflowMetadata(bank.ctx(), own)
		require.ErrorIs(t, err, api.ErrInstanceNotFound)
		require.NoError(t, shop.client.RaiseEvent(shop.ctx(), own+"-child", "go"))
		require.Equal(t, `COMPLETED "done"`, shop.result(own), "the caller's instance with that id is untouched")
	}

	kiosk.Call(http.MethodPost, "/v1.0/workflows/dapr/quick/start?appID=bank&instanceID=q", "").Is(t, http.StatusAccepted, `{"instanceID":"q"}`)
	require.Equal(t, `COMPLETED "done"`, bank.result("q"), "a start needs no right to read")
	shop.Call(http.MethodGet, "/v1.0/workflows/dapr/nobody?appID=bank", "").IsError(t, http.StatusNotFound, "ERR_INSTANCE_ID_NOT_FOUND", "nobody")
	_, err := shop.hub.GetInstance(shop.ctx(), withField(&protos.GetInstanceRequest{InstanceId: "q"}, 3, []byte(toBank+"\x1a\x03far")))
	require.ErrorContains(t, err, `the namespace "far" is invalid`)

	source := bank.run("call-activity", api.WithInput("bank charge"))
	require.Equal(t, `COMPLETED "charged"`, bank.result(source))
	rerun := withField(&protos.RerunWorkflowFromEventRequest{SourceInstanceID: string(source)}, 7, []byte(toBank))
	require.Equal(t, codes.PermissionDenied, status.Code(errorOf(kiosk.hub.RerunWorkflowFromEvent(kiosk.ctx(), rerun))))
	again, err := shop.hub.RerunWorkflowFromEvent(shop.ctx(), rerun)
	require.NoError(t, err)
	res, err := shop.hub.WaitForInstanceCompletion(shop.ctx(), withField(&protos.GetInstanceRequest{InstanceId: again.GetNewInstanceID(), GetInputsAndOutputs: true}, 3, []byte(toBank)))
	require.NoError(t, err)
	require.Equal(t, `"charged"`, res.GetWorkflowState().GetOutput().GetValue())

	for id, want := range map[string]codes.Code{"q": codes.AlreadyExists, "new": codes.OK} {
		unique := withField(&protos.CreateInstanceRequest{InstanceId: id, Name: "wait"}, 11, []byte(toBank))
		unique.ProtoReflect().SetUnknown(append(unique.ProtoReflect().GetUnknown(), 10<<3, 1)) // enforceUniqueInstanceId
		for _, caller := range []*app{shop, bank} {
			require.Equal(t, want, status.Code(errorOf(caller.hub.StartInstance(caller.ctx(), unique))), id)
			want = codes.AlreadyExists
		}
	}
	require.Equal(t, `COMPLETED "done"`, bank.result("q"))
}
