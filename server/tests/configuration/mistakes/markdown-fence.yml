```yaml
name: a
```
# error: Markdown fence
