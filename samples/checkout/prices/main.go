// Command prices knows what each item costs.
package main

import (
	"cmp"
	"fmt"
	"log"
	"net/http"
	"os"
)

var prices = map[string]int{"hat": 15, "scarf": 20}

func main() {
	http.HandleFunc("GET /price/{item}", func(w http.ResponseWriter, r *http.Request) {
		price, ok := prices[r.PathValue("item")]
		if !ok {
			http.Error(w, "no such item", http.StatusNotFound)
			return
		}
		fmt.Fprintf(w, `{"price": %d}`, price)
	})
	host := cmp.Or(os.Getenv("LISTEN_ADDRESS"), "127.0.0.1")
	log.Fatal(http.ListenAndServe(host+":"+os.Getenv("APP_PORT"), nil))
}
