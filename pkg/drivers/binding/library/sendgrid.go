package library

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"strings"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/twilio/sendgrid"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	templateTextField = unexported.Declare[string]("metadata.DynamicTemplateData", unexported.MadeBy(sendgrid.NewSendGrid))
	templateDataField = unexported.Declare[map[string]any]("metadata.dynamicTemplateDataCache", unexported.MadeBy(sendgrid.NewSendGrid))
)

// NewSendGrid returns the driver of bindings.twilio.sendgrid. The library's driver rounds large numbers in
// dynamicTemplateData.
func NewSendGrid(l logger.Logger) bindings.OutputBinding {
	return output{sendgrid.NewSendGrid(l), func(ctx context.Context, driver bindings.OutputBinding, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
		const key = "dynamicTemplateData"
		text := cmp.Or(req.Metadata[key], *templateTextField.Of(driver))
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		var exact map[string]any
		if !json.Valid([]byte(text)) || decoder.Decode(&exact) != nil {
			return driver.Invoke(ctx, req) // it reports invalid data
		}
		// A copy of the driver gets the data as its default, which it does not decode again.
		once := *driver.(*sendgrid.SendGrid)
		*templateDataField.Of(&once) = exact
		without := *req
		without.Metadata = maps.Clone(req.Metadata)
		delete(without.Metadata, key)
		return once.Invoke(ctx, &without)
	}}
}
