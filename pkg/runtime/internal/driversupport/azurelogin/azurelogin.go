// Package azurelogin binds Azure credentials to the app's SPIFFE identity. The library's credential looks for that
// identity in the context of each call, but several clients ask for tokens with a context of their own.
package azurelogin

import (
	"context"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/svid"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/unexported"
)

// Bind returns a credential that has the identity of ctx in every call. ctx is the context of Init, and may end.
func Bind(ctx context.Context, credential azcore.TokenCredential) azcore.TokenCredential {
	return bound{credential, svid.From(ctx)}
}

type bound struct {
	credential azcore.TokenCredential
	identity   *svid.Source
}

// GetToken implements azcore.TokenCredential.
func (b bound) GetToken(ctx context.Context, o policy.TokenRequestOptions) (azcore.AccessToken, error) {
	return b.credential.GetToken(b.identity.Attach(ctx), o)
}

// BindServiceBus is Bind for a Service Bus driver of the library. Call it between Init and the first use.
func BindServiceBus(ctx context.Context, driver any) {
	if svid.From(ctx) == nil {
		return
	}
	chain := *unexported.Field[azcore.TokenCredential](driver, "client", "client", "creds", "credential")
	if chain == nil { // the driver has a connection string
		return
	}
	// The client has copied the pointer to the chain, so the chain itself must change.
	methods := *unexported.Field[[]azcore.TokenCredential](chain, "sources")
	for i, method := range methods {
		methods[i] = Bind(ctx, method)
	}
	if chosen := unexported.Field[azcore.TokenCredential](chain, "successfulCredential"); *chosen != nil {
		*chosen = Bind(ctx, *chosen)
	}
}
