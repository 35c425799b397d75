module example.test/knode

go 1.27.0
