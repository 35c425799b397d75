package schedulerapi

import (
	"context"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi/schedulerext"
)

// AdminService is the name of the gRPC service for Admin. Each of its messages is JSON in a BytesValue.
const AdminService = schedulerext.AdminService

// RegisterAdmin offers admin on a server. Whoever reaches that server reaches all jobs, so it must have
// a guard that lets no app in.
func RegisterAdmin(server grpc.ServiceRegistrar, admin Admin) {
	schedulerext.Register(server,
		schedulerext.Unary(schedulerext.AdminList, admin.List),
		schedulerext.Unary(schedulerext.AdminGet, admin.Get),
		schedulerext.Unary(schedulerext.AdminDelete, admin.Delete),
		schedulerext.Unary(schedulerext.AdminImport, admin.Import),
	)
}

// NewAdminClient returns the Admin that a server offers.
func NewAdminClient(conn grpc.ClientConnInterface) Admin { return adminClient{conn} }

type adminClient struct{ conn grpc.ClientConnInterface }

func (c adminClient) List(ctx context.Context, req ListRequest) (Page, error) {
	return schedulerext.Call[Page](ctx, c.conn, schedulerext.AdminList, req)
}

func (c adminClient) Get(ctx context.Context, key Key) (Record, error) {
	return schedulerext.Call[Record](ctx, c.conn, schedulerext.AdminGet, key)
}

func (c adminClient) Delete(ctx context.Context, req DeleteRequest) (int, error) {
	return schedulerext.Call[int](ctx, c.conn, schedulerext.AdminDelete, req)
}

func (c adminClient) Import(ctx context.Context, req ImportRequest) (ImportResult, error) {
	return schedulerext.Call[ImportResult](ctx, c.conn, schedulerext.AdminImport, req)
}
