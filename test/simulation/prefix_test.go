package simulation

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
)

// checkIDsByPrefix compares the list that a client for Dapr 1.20 gets with the rows, when nothing changes any more.
func (w *world) checkIDsByPrefix(a *app) {
	instances := w.ledger.findStored(func(in *instance) bool { return in.app == a.name() })
	if len(instances) == 0 {
		return
	}
	p := a.readyPod(w.noise)
	if p == nil {
		return // checkList reports this.
	}
	id := pick(w.noise, instances...).id
	prefix := id[:w.noise.number(1, len(id))]
	var stored []string
	for _, in := range instances {
		if in.exists() && strings.HasPrefix(in.id, prefix) {
			stored = append(stored, in.id)
		}
	}
	listed, err := p.listIDs(prefix, max(1, len(stored)/3))
	slices.Sort(stored)
	slices.Sort(listed)
	if err != nil || !slices.Equal(listed, stored) {
		w.violate(listDisagrees, "%s lists the IDs %v for the prefix %q (error: %v), and the rows have %v", a.name(), listed, prefix, err, stored)
	}
}

// listIDs reads all pages of ListInstanceIDs.
func (p *pod) listIDs(prefix string, pageSize int) (ids []string, err error) {
	p.requests.Add(1)
	defer p.requests.Add(-1)
	conn, err := grpc.NewClient("passthrough:///"+p.address(grpcPort), grpc.WithContextDialer(p.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	const prefixField = 3
	req := &protos.ListInstanceIDsRequest{PageSize: new(uint32(pageSize))}
	req.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, prefixField, protowire.BytesType), prefix))
	for {
		page, err := protos.NewTaskHubSidecarServiceClient(conn).ListInstanceIDs(ctx, req)
		ids = append(ids, page.GetInstanceIds()...)
		if page.GetContinuationToken() == "" {
			return ids, err
		}
		req.ContinuationToken = page.ContinuationToken
	}
}
