//! Agents and gateways follow the roster chain.
