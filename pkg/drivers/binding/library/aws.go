package library

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/aws/s3"
	"github.com/dapr/components-contrib/bindings/aws/sns"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/drivers/client/s3upload"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	s3ClientField   = unexported.Declare[*awss3.Client]("s3Client", unexported.MadeBy(s3.NewAWSS3))
	s3UploaderField = unexported.Declare[*transfermanager.Client]("tmClient", unexported.MadeBy(s3.NewAWSS3))
)

// NewS3 returns the driver of bindings.aws.s3. The library's driver rounds data that looks like a
// number, and removes the white space around it. Its uploads need the corrections of s3upload.
func NewS3(l logger.Logger) bindings.OutputBinding {
	return s3Binding{log: l, output: output{s3.NewAWSS3(l), func(ctx context.Context, driver bindings.OutputBinding, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
		if req.Operation == bindings.CreateOperation && isNumberOrBool(req.Data) {
			req.Data = quote(req.Data)
		}
		return driver.Invoke(ctx, req)
	}}}
}

type s3Binding struct {
	output
	log logger.Logger
}

// Init implements bindings.OutputBinding.
func (b s3Binding) Init(ctx context.Context, md bindings.Metadata) error {
	if err := b.output.Init(ctx, md); err != nil {
		return err
	}
	client := *s3ClientField.Of(b.OutputBinding)
	*s3UploaderField.Of(b.OutputBinding) = s3upload.New(client, b.log)
	return nil
}

func isNumberOrBool(data []byte) bool {
	for _, c := range data {
		switch c {
		case ' ', '\t', '\r', '\n':
		case '"', '{', '[', 'n':
			return false
		default:
			return json.Valid(data)
		}
	}
	return false
}

func quote(text []byte) json.RawMessage {
	quoted, _ := json.Marshal(string(text)) // every string has a JSON form
	return quoted
}

// NewSNS returns the driver of bindings.aws.sns. It publishes a message that is no string as JSON.
// The library's driver publishes Go's notation of it, such as map[id:1], and <nil> without a message.
func NewSNS(l logger.Logger) bindings.OutputBinding {
	return output{sns.NewAWSSNS(l), func(ctx context.Context, driver bindings.OutputBinding, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
		var data struct {
			Message json.RawMessage `json:"message"`
			Subject json.RawMessage `json:"subject"`
		}
		err := json.Unmarshal(req.Data, &data)
		if err != nil || data.Message == nil {
			return nil, errors.New(`the data must be a JSON object with the field "message", such as {"subject": "Order", "message": "paid"}`)
		}
		if data.Message[0] != '"' {
			data.Message = quote(data.Message)
		}
		if req.Data, err = json.Marshal(data); err != nil {
			return nil, err
		}
		return driver.Invoke(ctx, req)
	}}
}
