//! Both services in deterministic worlds with faults, and the known bugs that the invariants must find.

mod broker_mutants;
mod broker_situations;
mod brokers;
mod ensemble_mutants;
mod ensembles;
mod single_server;
mod store_crash;
mod store_stops;
