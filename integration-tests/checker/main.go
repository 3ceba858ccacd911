// Command checker decides with porcupine whether a history of registers and locks is linearizable.
//
//	checker [-timeout DURATION] HISTORY
//
// HISTORY has one JSON object a line. Each key is checked alone. An illegal key gets a page HISTORY.KEY.html.
// The exit code is 0 only if every key is linearizable.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"
)

func main() {
	timeout := flag.Duration("timeout", time.Minute, "time limit for one key")
	flag.Parse()
	log.SetFlags(0)
	path := flag.Arg(0)
	events, err := read(path)
	if err != nil {
		log.Fatal(err)
	}
	keys := make([]string, 0, len(events))
	for key := range events {
		keys = append(keys, key)
	}
	sort.Strings(keys)
	status := 0
	for _, key := range keys {
		model, history := *modelOf[events[key][0].Op], operations(events[key])
		switch result, info := porcupine.CheckOperationsVerbose(model, history, *timeout); result {
		case porcupine.Ok:
		case porcupine.Illegal:
			status = 1
			fmt.Printf("%s: illegal: %v\n", key, firstUnexplained(history, info))
			if err := porcupine.VisualizePath(model, info, path+"."+key+".html"); err != nil {
				log.Fatal(err)
			}
		default:
			fmt.Printf("%s: undecided after %v\n", key, *timeout)
			os.Exit(1)
		}
	}
	os.Exit(status)
}

// read returns the events of each key.
func read(path string) (map[string][]event, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	events := map[string][]event{}
	decoder := json.NewDecoder(file)
	decoder.DisallowUnknownFields()
	for decoder.More() {
		var e event
		if err := decoder.Decode(&e); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		events[e.Key] = append(events[e.Key], e)
		hasOutcome := e.Outcome == "ok" || e.Outcome == "rejected" || e.Outcome == "unknown"
		if modelOf[e.Op] == nil || modelOf[e.Op] != modelOf[events[e.Key][0].Op] || !hasOutcome || e.Return < e.Call {
			return nil, fmt.Errorf("%s: invalid event of %s: %v", path, e.Key, e)
		}
	}
	if len(events) == 0 {
		return nil, fmt.Errorf("%s has no events", path)
	}
	return events, nil
}

// operations lets each unknown operation return after all others. At that place it has no visible effect.
func operations(events []event) []porcupine.Operation {
	var end int64
	for _, e := range events {
		if e.Return >= end {
			end = e.Return + 1
		}
	}
	rows := map[string]int{}
	history := make([]porcupine.Operation, len(events))
	for i, e := range events {
		if _, known := rows[e.Client]; !known {
			rows[e.Client] = len(rows)
		}
		history[i] = porcupine.Operation{ClientId: rows[e.Client], Input: e, Call: e.Call, Return: e.Return}
		if e.Outcome == "unknown" {
			history[i].Return = end
		}
	}
	return history
}

// firstUnexplained returns the operation that ends first among those outside the longest legal order.
func firstUnexplained(history []porcupine.Operation, info porcupine.LinearizationInfo) any {
	var longest []int
	for _, order := range info.PartialLinearizations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	explained := make([]bool, len(history))
	for _, i := range longest {
		explained[i] = true
	}
	first := -1
	for i, operation := range history {
		if !explained[i] && (first < 0 || operation.Return < history[first].Return) {
			first = i
		}
	}
	return history[first].Input
}
