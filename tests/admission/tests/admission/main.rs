//! What the schemas and policies of `k8s/` admit and refuse, asked of a real API server: one program, so that it is linked once.

mod binding_fields;
mod bindings;
mod cluster_node;
mod cosignatures;
mod grants_pass_the_fence;
mod hat_schemas;
mod nodes;
mod operator_approvals;
mod operator_fence;
mod operator_nodes;
mod order;
mod people;
mod policy;
mod reapply;
mod records;
mod releases;
mod society;
mod trust_domain;
mod type_checks;
mod verdicts;
