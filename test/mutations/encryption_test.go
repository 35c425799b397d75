package mutations

// encryptionBugs are in the encryption of actor state and histories.
var encryptionBugs = []bug{
	{
		name: "the inbox is not encrypted", file: "blocks/state/store/actorseal.go",
		old: "&& key != InstanceRow\n", new: "&& key != InstanceRow && !(BUG && strings.HasPrefix(key, \"inbox-\"))\n",
	},
	{
		name: "rows are sealed with an old key", file: "blocks/state/store/actorseal.go",
		old: "o.Value = s.Keys[0].Seal(", new: "key := s.Keys[0]\nif BUG && len(s.Keys) > 1 {\nkey = s.Keys[1]\n}\no.Value = key.Seal(",
	},
	{
		name: "a missing encryption key fails an instance", file: "blocks/workflow/record/record.go",
		old: "return e != nil && errors.As(", new: "return !BUG && e != nil && errors.As(",
	},
	{
		name: "an encrypted instance loses its mark", file: "blocks/state/store/actorseal.go",
		old: "(wasMarked || s.Sealer.On)", new: "(wasMarked && !BUG || s.Sealer.On)",
	},
}
