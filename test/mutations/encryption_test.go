package mutations

// encryptionBugs are in the encryption of actor state and histories.
var encryptionBugs = []bug{
	{
		name: "the inbox is not encrypted", file: "runtime/state/actorseal.go",
		old: "&& key != instanceRow\n", new: "&& key != instanceRow && !(BUG && strings.HasPrefix(key, \"inbox-\"))\n",
	},
	{
		name: "rows are sealed with an old key", file: "runtime/state/actorseal.go",
		old: "o.Value = s.keys[0].Seal(", new: "key := s.keys[0]\nif BUG && len(s.keys) > 1 {\nkey = s.keys[1]\n}\no.Value = key.Seal(",
	},
	{
		name: "a missing encryption key fails an instance", file: "runtime/workflow/record/record.go",
		old: "return e != nil && errors.As(", new: "return !BUG && e != nil && errors.As(",
	},
	{
		name: "an encrypted instance loses its mark", file: "runtime/state/actorseal.go",
		old: "(wasMarked || s.sealer.on)", new: "(wasMarked && !BUG || s.sealer.on)",
	},
}
