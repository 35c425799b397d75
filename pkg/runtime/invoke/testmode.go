package invoke

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// tested makes one attempt under "dapr test": it applies the faults of the called app, and records the attempt. An
// injected error is an answer of that app.
func tested(ctx context.Context, test *testapi.Mode, to string, req *app.Request, attempt func() (*app.Response, error)) (resp *app.Response, err error) {
	call := testapi.Call{
		Time: test.Now(), To: to, Verb: req.Verb, Method: strings.TrimPrefix(req.Path, "/"), Query: req.Query,
		Body: string(req.Data), Truncated: req.Body != nil,
	}
	err = test.Disturb(ctx, testapi.Site{App: to, Name: req.Path})
	if injected, ok := errors.AsType[testapi.Injected](err); ok {
		call.Injected = true
		resp = &app.Response{Status: int(injected), Header: http.Header{"Content-Type": {"application/json"}}}
		resp.Data, err = json.Marshal(map[string]string{"errorCode": "ERR_INJECTED_FAULT", "message": injected.Error()})
	} else if err == nil {
		resp, err = attempt()
	}
	if err == nil {
		call.Status = new(resp.Status)
	}
	record(ctx, test, call, err)
	return resp, err
}

// proxyCall makes one attempt of a proxied call.
type proxyCall = func(context.Context, *proxied) (*proxyAnswer, error)

// testedProxy is tested for a proxied call. Outside "dapr test" it returns attempt.
func (b *Block) testedProxy(to string, attempt proxyCall) proxyCall {
	test := b.o.Rules.TestMode()
	if test == nil {
		return attempt
	}
	return func(ctx context.Context, p *proxied) (answer *proxyAnswer, err error) {
		call := testapi.Call{Time: test.Now(), To: to, Method: strings.TrimPrefix(p.method, "/"), Truncated: true}
		err = test.Disturb(ctx, testapi.Site{App: to, Name: p.method})
		if injected, ok := errors.AsType[testapi.Injected](err); ok {
			call.Injected = true
			answer, err = &proxyAnswer{failure: status.Error(apierror.GRPCCode(int(injected)), injected.Error()), end: func() {}}, nil
		} else if err == nil {
			answer, err = attempt(ctx, p)
		}
		if err == nil {
			call.Status = new(answer.Failure())
		}
		record(ctx, test, call, err)
		return answer, err
	}
}

func record(ctx context.Context, test *testapi.Mode, call testapi.Call, err error) {
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx) // such as the declared time-out
	}
	if err != nil {
		call.Error = withoutCode{err}.Error()
	}
	test.RecordCall(call)
}
