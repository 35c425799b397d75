module example.test/knode

go 1.26
