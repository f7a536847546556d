//! The machines and their devices.

use maud::{Markup, html};

use super::parts;
use crate::address::Address;
use crate::model::{Device, Machine, Rack, Supply};

pub fn page(rack: &Rack, address: &Address) -> Markup {
    html! {
        (parts::notes(&rack.notes))
        section #supplies .supplies aria-label="Free devices" { @for one in &rack.supplies { (supply(one)) } }
        div #tools .tools { h2 { "Machines" } a href="rack?find=free" { "Only those with a free device" } (parts::search(address, "Machine, device, hat or wearer")) }
        div #machines { @for one in &rack.machines.items { (machine(one)) } }
        (parts::pager(&rack.machines, address, "machines"))
    }
}

fn supply(supply: &Supply) -> Markup {
    let unavailable = supply.total.saturating_sub(supply.free + supply.in_use);

    html! {
        div .card {
            h2 { span .large { (supply.free) } " of " (supply.total) " " (supply.noun) " free" }
            p .quiet { (supply.in_use) " in use" @if unavailable > 0 { ", " (unavailable) " unavailable" } }
            @if supply.missing > 0 { p { a href={ "rack?find=missing+" (supply.noun) } { (supply.missing) " missing" } } }
            (parts::commands(&supply.commands))
        }
    }
}

fn machine(machine: &Machine) -> Markup {
    html! {
        section .card id={ "machine-" (machine.name) } {
            div .title { h3 { (machine.name) } (parts::state(&machine.state)) span .quiet { (machine.class) } }
            @if !machine.trouble.is_empty() { p .note { (machine.trouble) } }
            @for problem in &machine.problems {
                p .note { (parts::state(&problem.state)) " " (problem.devices) br; (problem.remedy) }
            }
            @for group in &machine.groups {
                h4 { (group.title) }
                ul .devices { @for one in &group.devices { (device(one)) } }
            }
            @if !machine.hats.is_empty() {
                h4 { "Hats" }
                ul .plain { @for hat in &machine.hats { li { (hat) } } }
            }
            (parts::commands(&machine.commands))
        }
    }
}

fn device(device: &Device) -> Markup {
    html! {
        li class=(parts::class_of(device.state.tone)) {
            @if device.port.is_empty() {
                strong { (device.name) }
            } @else {
                strong { "Port " (device.port) }
                div { (device.name) }
            }
            div .quiet { (device.model) }
            (parts::state(&device.state))
        }
    }
}
