// Command porcupine checks whether the history of one key is linearizable. It reads the operations as JSON from stdin, and
// prints Ok, Illegal, or Unknown if the search takes too long. Unless the result is Ok, it draws the history in the HTML file
// that its argument names.
package main

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

const searchTimeMax = 2 * time.Minute

// operation is an Operation of ../history.ts. Every written value is unique, and the empty string means that the key is absent.
type operation struct {
	ID       string
	Kind     string
	Value    string
	Expected *string
	Outcome  string
	Offset   *int64
	StartMs  float64
	EndMs    float64
}

// register is the state of a key: its value, and the highest offset that a write has reported.
type register struct {
	value  string
	offset int64
}

func step(state register, op operation) (bool, register) {
	if op.Kind == "read" {
		return op.Value == state.value, state
	}
	matches := op.Expected == nil || *op.Expected == state.value
	switch {
	case op.Outcome == "conflict":
		return !matches, state
	case !matches:
		return op.Outcome == "uncertain", state
	case op.Offset == nil:
		return true, register{op.Value, state.offset}
	default:
		return *op.Offset > state.offset, register{op.Value, *op.Offset}
	}
}

func describe(input, _ any) string {
	op := input.(operation)
	condition := ""
	if op.Expected != nil {
		condition = fmt.Sprintf(" if %q", *op.Expected)
	}
	return fmt.Sprintf("%s: %s %q%s: %s", op.ID, op.Kind, op.Value, condition, op.Outcome)
}

var model = porcupine.Model{
	Init:              func() any { return register{"", -1} },
	Step:              func(state, input, _ any) (bool, any) { return step(state.(register), input.(operation)) },
	DescribeOperation: describe,
}

func main() {
	var operations []operation
	if err := json.NewDecoder(os.Stdin).Decode(&operations); err != nil {
		panic(err)
	}
	var history []porcupine.Operation
	// The drawing has one row for each ClientId, in which operations must not overlap.
	var rowEnds []int64
	for _, op := range operations {
		start, end := int64(op.StartMs*1e6), int64(op.EndMs*1e6)
		// An uncertain write may apply at any later time. If it never does, it takes its place after all other operations.
		if op.Outcome == "uncertain" {
			end = math.MaxInt64
		}
		row := 0
		for row < len(rowEnds) && rowEnds[row] >= start {
			row++
		}
		if row == len(rowEnds) {
			rowEnds = append(rowEnds, 0)
		}
		rowEnds[row] = end
		history = append(history, porcupine.Operation{ClientId: row, Input: op, Call: start, Return: end})
	}
	result, info := porcupine.CheckOperationsVerbose(model, history, searchTimeMax)
	if result != porcupine.Ok {
		if err := porcupine.VisualizePath(model, info, os.Args[1]); err != nil {
			panic(err)
		}
	}
	fmt.Print(result)
}
