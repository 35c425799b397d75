package lock

import (
	"cmp"
	"fmt"
	"math"
	"net/http"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// The names of the operations in the Configuration's spec.api.
const (
	group       = "lock"
	unlockGroup = "unlock"
)

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Methods: []string{http.MethodPost}, Path: "/v1.0-alpha1/lock/{store}", Group: group, Version: "v1alpha1",
			Name: "TryLock", Handler: b.tryLock,
		},
		{
			Methods: []string{http.MethodPost}, Path: "/v1.0-alpha1/unlock/{store}", Group: unlockGroup, Version: "v1alpha1", ErrorCategory: group,
			Name: "Unlock", Handler: b.unlock,
		},
	}
}

// request is the body of both operations. Dapr reads it as protobuf's JSON, so each field also has its name
// from the .proto file.
type request struct {
	ResourceID      string `json:"resourceId"`
	LockOwner       string `json:"lockOwner"`
	ProtoResourceID string `json:"resource_id"`
	ProtoLockOwner  string `json:"lock_owner"`
}

func (r *request) resource() string { return cmp.Or(r.ResourceID, r.ProtoResourceID) }
func (r *request) owner() string    { return cmp.Or(r.LockOwner, r.ProtoLockOwner) }

// seconds is a whole number in any form of protobuf's JSON, such as 60, 60.0 or "60".
type seconds int32

// UnmarshalJSON implements json.Unmarshaler.
func (s *seconds) UnmarshalJSON(data []byte) error {
	var number wrapperspb.Int32Value
	if string(data) != "null" && protojson.Unmarshal(data, &number) != nil {
		return fmt.Errorf("expiryInSeconds is %.40s: want a whole number from 1 to %d", data, math.MaxInt32)
	}
	*s = seconds(number.GetValue())
	return nil
}

func (b *Block) tryLock(w http.ResponseWriter, r *http.Request) error {
	var in struct {
		request
		Expiry      seconds `json:"expiryInSeconds"`
		ProtoExpiry seconds `json:"expiry_in_seconds"`
	}
	if err := httpapi.DecodeJSON(r, &in); err != nil {
		return err
	}
	success, err := b.TryLock(r.Context(), httpapi.Param(r, "store"), in.resource(), in.owner(), int32(cmp.Or(in.Expiry, in.ProtoExpiry)))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, map[string]bool{"success": success})
}

func (b *Block) unlock(w http.ResponseWriter, r *http.Request) error {
	var in request
	if err := httpapi.DecodeJSON(r, &in); err != nil {
		return err
	}
	status, err := b.Unlock(r.Context(), httpapi.Param(r, "store"), in.resource(), in.owner())
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, map[string]int32{"status": int32(status)})
}
