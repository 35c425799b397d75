package local

var UsesBroker = usesBroker
