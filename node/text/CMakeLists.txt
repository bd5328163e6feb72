# Text for people: addresses, times, values, log lines and error messages.
headroom_layer(node_text
  FOLDERS .
  USES hr_node_core)
