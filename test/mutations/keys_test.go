package mutations

// keyBugs are in the keys of instances, and in the lists by key.
var keyBugs = []bug{
	{
		name: "a child does not inherit the key", file: "blocks/workflow/engine/children.go",
		old: "	workflowkey.Set(start, workflowkey.Of(parent))\n", new: "	if !BUG {\nworkflowkey.Set(start, workflowkey.Of(parent))\n}\n",
	},
	{
		name: "the index ignores the key", file: "blocks/workflow/record/index.go",
		old: `	if q.Name != "" {`, new: "	if BUG {\nr.Key = 0\n}\nif q.Name != \"\" {",
	},
	{
		name: "a scan ignores the key", file: "blocks/workflow/record/list.go",
		old: `(q.Key == "" || q.Key == m.key)`, new: `(BUG || q.Key == "" || q.Key == m.key)`,
	},
	{
		name: "the index ignores the prefix", file: "blocks/workflow/record/index.go",
		old: `	if q.IDPrefix == "" {`, new: `	if BUG || q.IDPrefix == "" {`,
	},
	{
		name: "a list of IDs has its prefix only on the first page", file: "blocks/workflow/record/list.go",
		old: "		page, err := s.List(ctx, q)\n", new: "if BUG && token != \"\" {\nq.IDPrefix = \"\"\n}\npage, err := s.List(ctx, q)\n",
	},
}
