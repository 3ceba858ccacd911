// The sequential specifications of a register and of a lock.

package main

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// An event is one line of a history. process/tests/zk/histories/history.rs writes it.
type event struct {
	Key     string
	Client  string
	Session int64
	Server  int
	Op      string
	// "ok", "rejected" or "unknown". An unknown operation takes effect at any time after its call, or never.
	Outcome string
	// Microseconds on the one clock of all clients.
	Call, Return int64
	// The value that is written or read, the version in the reply, and the version that "cas" expects.
	Value, Version, Expected int64
}

func (e event) String() string {
	what := e.Op
	switch e.Op {
	case "read", "write":
		what = fmt.Sprintf("%s %d, version %d", e.Op, e.Value, e.Version)
	case "cas":
		what = fmt.Sprintf("cas %d if version %d", e.Value, e.Expected)
	}
	return fmt.Sprintf("%s: %s (%s, session %#x, server %d, %.3f to %.3f s)",
		what, e.Outcome, e.Client, uint64(e.Session), e.Server, float64(e.Call)/1e6, float64(e.Return)/1e6)
}

// A register is a znode. It begins with value 0 and version 0.
type register struct{ value, version int64 }

func stepRegister(now register, e event) (bool, register) {
	if e.Op == "read" {
		return now == register{e.Value, e.Version}, now
	}
	if e.Op == "cas" && e.Expected != now.version {
		return e.Outcome != "ok", now
	}
	next := register{e.Value, now.version + 1}
	return e.Outcome == "unknown" || e.Outcome == "ok" && e.Version == next.version, next
}

// A lock is an ephemeral znode. Its owner is a session, or 0.
type lock struct{ owner int64 }

func stepLock(now lock, e event) (bool, lock) {
	owns := now.owner == e.Session
	switch e.Op {
	case "acquire":
		if now.owner != 0 {
			return e.Outcome != "ok", now
		}
		return e.Outcome != "rejected", lock{e.Session}
	case "hold":
		// "ok" tells a holder that its session lives. "rejected" tells it that its znode is gone.
		return owns == (e.Outcome == "ok"), now
	}
	// "release", and "end" for the end of a session.
	if !owns {
		return e.Outcome == "unknown", now
	}
	return e.Outcome != "rejected", lock{}
}

func model[State comparable](step func(State, event) (bool, State)) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return *new(State) },
		Step: func(state, input, _ any) (bool, any) {
			return step(state.(State), input.(event))
		},
		DescribeOperation: func(input, _ any) string { return input.(event).String() },
		DescribeState:     func(state any) string { return fmt.Sprintf("%+v", state) },
	}
}

var registerModel, lockModel = model(stepRegister), model(stepLock)

var modelOf = map[string]*porcupine.Model{
	"read": &registerModel, "write": &registerModel, "cas": &registerModel,
	"acquire": &lockModel, "hold": &lockModel, "release": &lockModel, "end": &lockModel,
}
