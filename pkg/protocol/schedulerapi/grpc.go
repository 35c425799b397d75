package schedulerapi

import (
	"context"

	"google.golang.org/grpc"
)

// RegisterAdmin offers admin on a server. Whoever reaches that server reaches all jobs, so it must have
// a guard that lets no app in.
func RegisterAdmin(server grpc.ServiceRegistrar, admin Admin) {
	Register(server,
		Unary(AdminList, admin.List),
		Unary(AdminGet, admin.Get),
		Unary(AdminDelete, admin.Delete),
		Unary(AdminImport, admin.Import),
	)
}

// NewAdminClient returns the Admin that a server offers.
func NewAdminClient(conn grpc.ClientConnInterface) Admin { return adminClient{conn} }

type adminClient struct{ conn grpc.ClientConnInterface }

func (c adminClient) List(ctx context.Context, req ListRequest) (Page, error) {
	return Call[Page](ctx, c.conn, AdminList, req)
}

func (c adminClient) Get(ctx context.Context, key Key) (Record, error) {
	return Call[Record](ctx, c.conn, AdminGet, key)
}

func (c adminClient) Delete(ctx context.Context, req DeleteRequest) (int, error) {
	return Call[int](ctx, c.conn, AdminDelete, req)
}

func (c adminClient) Import(ctx context.Context, req ImportRequest) (ImportResult, error) {
	return Call[ImportResult](ctx, c.conn, AdminImport, req)
}
