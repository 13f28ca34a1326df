//! The objects in which JavaScript and the storage engine (`store.rs`) exchange replication state. A *role* is a partition's
//! state as the controller has committed it: its leader, epochs, replicas, in-sync replicas (ISR) and eligible leader replicas
//! (ELR). An *ISR proposal* goes the other way: a leader asks the controller to change the ISR. ts/model/replication.ts describes
//! the fields.

use crate::storage::replica::{IsrProposal, RoleAssignment};
use napi_derive::napi;

#[napi(object, js_name = "Role")]
pub struct BindingRole {
    pub leader: i32,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    pub elr: Vec<i32>,
    pub last_known_elr: Vec<i32>,
    pub min_in_sync_replicas: u32,
    pub unclean_epoch: i32,
}

/// One run of a node.
#[napi(object, js_name = "NodeEpoch")]
pub struct BindingNodeEpoch {
    pub node_id: i32,
    pub broker_epoch: f64,
}

#[napi(object, js_name = "ProposedIsr")]
pub struct BindingIsrProposal {
    pub handle: u32,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    pub isr: Vec<BindingNodeEpoch>,
}

impl From<BindingRole> for RoleAssignment {
    fn from(role: BindingRole) -> Self {
        Self {
            leader: role.leader,
            leader_epoch: role.leader_epoch,
            partition_epoch: role.partition_epoch,
            replicas: role.replicas,
            isr: role.isr,
            elr: role.elr,
            last_known_elr: role.last_known_elr,
            min_in_sync_replicas: role.min_in_sync_replicas as usize,
            unclean_epoch: role.unclean_epoch,
        }
    }
}

impl From<IsrProposal> for BindingIsrProposal {
    fn from(IsrProposal { partition, leader_epoch, partition_epoch, isr }: IsrProposal) -> Self {
        let isr = isr.into_iter().map(|(node_id, broker_epoch)| BindingNodeEpoch { node_id, broker_epoch: broker_epoch as f64 });
        Self { handle: partition, leader_epoch, partition_epoch, isr: isr.collect() }
    }
}
