package actors

// Singles returns each of the sidecars alone, in their order.
func (s Sidecars) Singles() []Single {
	singles := make([]Single, len(s.all))
	for i, one := range s.all {
		singles[i] = Single{one.Host, Sidecars{all: s.all[i : i+1], token: s.token}}
	}
	return singles
}

// Single is one sidecar.
type Single struct {
	Host
	Sidecars
}
