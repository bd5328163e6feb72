---
# Brings every machine to what the folder of `headroom init` says; docs/operate/install.md explains it.
#
#   ansible-playbook -i prod/inventory.ini playbook.yaml [--check] [--diff] [--limit REGION] [-e VARIABLE=VALUE]
#
#   headroom_restart_counts  true accepts a change that may lose counts or turn limits off (default false)
#   headroom_wait_seconds    how long a node may take to start, and its region to recover (default 300)
#   headroom_environment     variables for the command `headroom`, such as those that a node file refers to
#
# The tasks are plugins in collections/, which Ansible finds beside this file.

- name: Check everything before anything changes
  hosts: all
  gather_facts: false
  become: true
  any_errors_fatal: true
  environment: &environment "{{ headroom_environment | default({}) }}"
  vars: &vars
    ansible_pipelining: true
  module_defaults:
    headroom.cluster.node: &node
      wanted: "{{ headroom_folder.nodes[inventory_hostname] | default(omit) }}"
      plan: "{{ headroom_checked.plan | default(omit) }}"
      wait_seconds: "{{ headroom_wait_seconds | default(300) }}"
  tasks:
    - name: Check the cluster's folder
      headroom.cluster.folder:
        path: "{{ inventory_dir }}"
        machines: "{{ dict(groups.all | zip(groups.all | map('extract', hostvars, 'ansible_host'))) }}"
        variables: *environment
      run_once: true # noqa run-once[task]
      register: headroom_folder

    - name: Compare each machine with the folder, and ask its node
      headroom.cluster.node:
        step: check
      register: headroom_checked

    - name: Review the change
      headroom.cluster.review:
        plans: "{{ ansible_play_hosts | map('extract', hostvars, ['headroom_checked', 'plan']) | list }}"
        nodes: "{{ headroom_folder.nodes }}"
        notes: "{{ headroom_folder.notes }}"
        restart_counts: "{{ headroom_restart_counts | default(false) }}"
      run_once: true # noqa run-once[task]
      register: headroom_review

    - name: Finish a restart that an earlier run has begun
      headroom.cluster.node:
        step: restart
      when: headroom_checked.plan.action == "resume"

# Nodes restart with the limits that they have, so that all have a new attribute or release before a limit uses it.
- name: Restart one node at a time
  hosts: all
  serial: 1
  gather_facts: false
  become: true
  any_errors_fatal: true
  environment: *environment
  vars: *vars
  module_defaults:
    headroom.cluster.node: *node
  tasks:
    - name: Restart the node, and wait for its region
      headroom.cluster.node:
        step: restart
      when: headroom_checked.plan.action == "restart"

# Nodes start last, because one is not ready while its limits differ from its region's.
- name: Reload running nodes, and start the others
  hosts: all
  gather_facts: false
  become: true
  any_errors_fatal: true
  environment: *environment
  vars: *vars
  module_defaults:
    headroom.cluster.node: *node
  tasks:
    - name: Copy the files
      headroom.cluster.node:
        step: copy
      when: headroom_checked.plan.reloads

    - name: Reload each region's nodes together
      headroom.cluster.node:
        step: reload
      when: inventory_hostname in headroom_review.reloaders.values()
      register: headroom_region

    - name: Confirm the reload
      headroom.cluster.node:
        step: confirm
        reloaded: "{{ hostvars[headroom_reloader].headroom_region.reloaded | default([]) }}"
      vars:
        headroom_reloader: "{{ headroom_review.reloaders[headroom_checked.plan.region] }}"
      when: headroom_checked.plan.reloads

    - name: Install and start new or stopped nodes
      headroom.cluster.node:
        step: start
      when: headroom_checked.plan.action == "start"

    - name: Wait until they are ready
      headroom.cluster.node:
        step: wait
      when: headroom_checked.plan.action == "start"
