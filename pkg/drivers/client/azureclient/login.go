package azureclient

import (
	"context"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"

	"github.com/hyperdapr/dapr/pkg/runtime/svid"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

// This file binds Azure credentials to the app's SPIFFE identity. The library's credential looks for that
// identity in the context of each call, but several clients ask for tokens with a context of their own.

var (
	methodsField = unexported.Declare[[]azcore.TokenCredential]("sources", unexported.Type[azidentity.ChainedTokenCredential]())
	chosenField  = unexported.Declare[azcore.TokenCredential]("successfulCredential", unexported.Type[azidentity.ChainedTokenCredential]())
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

// ServiceBusPath leads from a Service Bus driver of the library to its credential. The callers of BindServiceBus declare
// that field, because daprd links this package, but not those drivers.
const ServiceBusPath = "client.client.creds.credential"

// BindServiceBus is Bind for a Service Bus driver of the library. Call it between Init and the first use.
func BindServiceBus(ctx context.Context, driver any, credential unexported.Field[azcore.TokenCredential]) {
	if svid.From(ctx) == nil {
		return
	}
	chain := *credential.Of(driver)
	if chain == nil { // the driver has a connection string
		return
	}
	// The client has copied the pointer to the chain, so the chain itself must change.
	methods := *methodsField.Of(chain)
	for i, method := range methods {
		methods[i] = Bind(ctx, method)
	}
	if chosen := chosenField.Of(chain); *chosen != nil {
		*chosen = Bind(ctx, *chosen)
	}
}
